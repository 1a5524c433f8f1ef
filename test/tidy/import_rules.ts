/** Who may import whom, and what from outside: the dependency rules of the repository as tables, and their check. */
import type { Import, Project, Source, Violation } from "./project.ts";

interface Reach {
  /** Folders of src whose code may be used. */
  readonly uses: readonly string[];
  /** Folders of src that may be named by `import type` alone: ports, and the nouns of the protocol. */
  readonly types: readonly string[];
  /** Built-in modules; null for all but the ones that only one runtime has. */
  readonly builtins: readonly string[] | null;
}

const ports = ["storage", "transport", "runtime"];

/**
 * The folders of src, from the lowest layer to the highest. The files directly in src, and then cli, are above them all.
 * Every import goes down, even a type import or an exception. A row names the lower layers that its folder may import;
 * null stands for all of them. A folder that is not listed may not exist.
 */
const reaches: Readonly<Record<string, Reach | null>> = {
  lib: { uses: [], types: [], builtins: [] },
  events: { uses: ["lib"], types: [], builtins: [] },
  raft: { uses: ["lib"], types: ["events"], builtins: [] },
  wire: { uses: ["lib"], types: ["raft"], builtins: [] },
  http: { uses: ["lib"], types: [], builtins: null },
  http2: { uses: ["http", "lib"], types: [], builtins: ["node:net", "node:tls"] },
  tls: { uses: ["http", "lib"], types: [], builtins: null },
  runtime: { uses: ["http", "lib"], types: ["tls"], builtins: null },
  storage: { uses: ["lib"], types: ["raft"], builtins: ["node:fs", "node:path", "node:crypto", "node:worker_threads"] },
  host: { uses: ["storage", "lib"], types: ["runtime"], builtins: null },
  auth: { uses: ["lib", "wire"], types: [], builtins: ["node:crypto", "node:fs"] },
  transport: {
    uses: ["lib", "wire"],
    types: ["raft", "runtime", "tls", "http"],
    builtins: ["node:net", "node:dns", "node:crypto", "node:fs"],
  },
  api: { uses: ["events", "wire", "lib"], types: [], builtins: [] },
  driver: { uses: ["events", "raft", "lib"], types: ["api", "storage", "transport"], builtins: [] },
  store: { uses: ["auth", "lib", "wire"], types: ["raft", "driver", "storage"], builtins: [] },
  raft_app: { uses: ["driver", "events", "raft", "lib"], types: [], builtins: [] },
  groups: {
    uses: ["driver", "events", "raft", "wire", "store", "lib"],
    types: ["api", "auth", ...ports],
    builtins: [],
  },
  client: { uses: ["api", "wire", "lib", "tls"], types: [], builtins: null },
  faults: { uses: ["lib"], types: ["raft", "transport", "client", "wire"], builtins: [] },
  doctor: { uses: ["api", "lib", "tls", "wire"], types: [], builtins: [] },
  service: {
    uses: ["api", "tls", "auth", "events", "http", "groups", "wire", "lib", "client"],
    types: ["raft", "runtime"],
    builtins: null,
  },
  rest: {
    uses: ["api", "service", "auth", "events", "http", "groups", "wire", "lib", "client"],
    types: ["raft", "runtime"],
    builtins: null,
  },
  rpc: { uses: ["service", "auth", "http", "wire", "lib"], types: ["groups", "raft"], builtins: [] },
  etcd: {
    uses: ["api", "http2", "http", "service", "wire", "lib"],
    types: ["groups", "raft", "runtime"],
    builtins: ["node:crypto"],
  },
  demo: {
    uses: ["api", "host", "client", "storage", "wire", "lib", "tls"],
    types: ["runtime", "faults"],
    builtins: null,
  },
  ui: { uses: ["api", "doctor", "lib", "http"], types: ["rest", "events"], builtins: ["node:util", "node:zlib"] },
  server: null,
  recovery: {
    uses: ["api", "auth", "client", "etcd", "host", "raft", "raft_app", "storage", "store", "wire", "lib"],
    types: ["runtime"],
    builtins: null,
  },
  sim: {
    uses: ["events", "raft_app", "driver", "groups", "raft", "store", "wire", "storage", "transport", "lib"],
    types: [],
    builtins: ["node:util"],
  },
};

const layers = Object.keys(reaches);

/** Single files that may do what their folder may not. No exception permits an import from a higher layer. */
const exceptions: readonly { readonly from: RegExp; readonly to: RegExp; readonly because: string }[] = [
  { from: /^src\/auth\/passwords\.ts$/, to: /^src\/runtime\/bcrypt\.ts$/, because: "only Bun has a native bcrypt" },
  {
    from: /^src\/(auth\/audit_log|service\/metrics\/node_metrics)\.ts$/,
    to: /^src\/runtime\/(line_queue|log_target)\.ts$/,
    because: "each runtime avoids a blocking write differently",
  },
  { from: /^src\/auth\/hash_queue\.ts$/, to: /^node:(os|process)$/, because: "the size of the thread pool" },
  {
    from: /^src\/lib\/files\/(pipes|same_file|shown_path|atomic_file|file_access)\.ts$/,
    to: /^node:(fs|path)$/,
    because: "every layer has files",
  },
  {
    from: /^src\/recovery\/(startup_files|replica_directory|repair|local_repair|accept_loss|waiting_logs|recover|restored_ca|live_quorum)\.ts$/,
    to: /^src\/(server\/|net\/tls\/|runtime\/current\.ts$)/,
    because: "a node must be able to start in the directory",
  },
  {
    from: /^src\/recovery\/(restored_ca|fencing|local_repair|directory_source|foreign_backup|live_quorum)\.ts$/,
    to: /^src\/service\/(join\/(join_records|inherited_ca)|cluster\/lineage)\.ts$/,
    because: "the records of the CA and the lineage",
  },
  {
    from: /^src\/recovery\/(lost_hosts|restored_certificates)\.ts$/,
    to: /^src\/service\/access\/(certificate_records|lost_renewals)\.ts$/,
    because: "the records of client certificates",
  },
  {
    from: /^src\/recovery\//,
    to: /^src\/service\/backup\//,
    because: "it shares the targets and the encryption of scheduled backups",
  },
  {
    from: /^src\/service\/backup\//,
    to: /^src\/runtime\/(credential_program|fetch_once|library_errors)\.ts$/,
    because: "they adapt the AWS SDK",
  },
  {
    from: /^src\/ui\/page\//,
    to: /^src\/(client\/(apply\/owners|leases\/(lock_entries|protected_keys)|keys\/(revert|type_differences)|outcomes)|auth\/rights)\.ts$/,
    because: "the page must decide as the commands and the nodes do",
  },
  {
    from: /^src\/(doctor\/|ui\/page\/|(client\/keys\/revert|api\/outdated_node)\.ts$)/,
    to: /^src\/wire\/(level|limits)\.ts$/,
    because: "mod.ts does not load in a browser",
  },
  {
    from: /^src\/service\/backup\//,
    to: /^src\/host\/(sandbox|mounts)\.ts$/,
    because: "a unit or a missing mount can hide the backup directory",
  },
  { from: /^src\/lib\/bundled_require\.ts$/, to: /^node:process$/, because: "it loads built-in modules" },
  { from: /^src\/raft_app\/codec\.ts$/, to: /^node:buffer$/, because: "a Buffer arrives as a Buffer" },
  {
    from: /^src\/lib\/bytes\/checksum\.ts$/,
    to: /^node:(process|zlib)$/,
    because: "CRC-32 in native code, loaded on first use",
  },
  {
    from: /^src\/(client|service)\//,
    to: /^src\/runtime\/(platform|fetch_failure)\.ts$/,
    because: "the default platform and its errors",
  },
  {
    from: /^src\/client\/context\/(files|store)\.ts$/,
    to: /^src\/runtime\/(file_lock|permissions)\.ts$/,
    because: "they are the adapter to the files of a context",
  },
  { from: /^src\/(storage|demo)\//, to: /^src\/runtime\/runtime\.ts$/, because: "the port's error class is a value" },
  { from: /^src\/driver\//, to: /^src\/wire\/membership_codec\.ts$/, because: "configurations are log entries" },
  {
    from: /^src\/(store\/groups|driver)\//,
    to: /^src\/storage\/snapshots\/snapshots\.ts$/,
    because: "a snapshot's name is part of the port",
  },
  {
    from: /^src\/service\/cluster\/snapshot_streams\.ts$/,
    to: /^src\/storage\/snapshots\/saved_snapshot\.ts$/,
    because: "what a node hands out has the form of the files that are restored from",
  },
  {
    from: /^src\/protocols\/etcd\/maintenance\/snapshot_stream\.ts$/,
    to: /^src\/storage\/snapshots\/padded_snapshot\.ts$/,
    because: "what etcdctl saves is restored from, too",
  },
  {
    from: /^src\/service\/backup\//,
    to: /^src\/storage\/mod\.ts$/,
    because: "backups have the format that restores read",
  },
  {
    from: /^src\/sim\/whole\//,
    to: /^(src\/(?!sim)|node:(crypto|process)$)/,
    because: "it assembles whole nodes and their clients",
  },
  {
    from: /^src\/sim\/forgetting\//,
    to: /^src\/recovery\/(repair|loss)_plan\.ts$/,
    because: "it runs the decisions of a repair, and of an accepted loss",
  },
  { from: /^src\/sim\/raft_app\//, to: /^node:util$/, because: "compares and prints an application's values" },
  { from: /^src\/raft_testing\.ts$/, to: /^src\/sim\/raft_app\//, because: "does not load the store's simulator" },
  {
    from: /^(cli\/|src\/server\/node_settings\.ts$)/,
    to: /^src\/(wire\/limits|store\/groups\/options)\.ts$/,
    because: "numbers, without what mod.ts loads",
  },
  { from: /^src\/runtime\//, to: /^(bun:sqlite|node:sqlite|bun:ffi)$/, because: "this is where runtimes differ" },
];

/** Packages, and the files that may import them. */
const packages: readonly { readonly name: string; readonly in: RegExp }[] = [
  { name: "commander", in: /^cli\/parser\/reader\.ts$/ },
  { name: "@exodus/bytes", in: /^src\/lib\/text\/text_encoding\.ts$/ },
  { name: "@msgpack/msgpack", in: /^src\/raft_app\/codec\.ts$/ },
  { name: "@peculiar/x509", in: /^src\/net\/tls\/(issue|x509)\.ts$/ },
  { name: "reflect-metadata", in: /^src\/net\/tls\/reflect_polyfill\.ts$/ },
  { name: "jsonc-parser", in: /^cli\/input\/json_positions\.ts$/ },
  { name: "csv-parse", in: /^cli\/import\// },
  { name: "diff", in: /^(cli\/commands\/kv\/|src\/ui\/page\/changes\/value_diff\.ts$)/ },
  { name: "dot-properties", in: /^cli\/import\// },
  { name: "string-width", in: /^cli\/output\/table\.ts$/ },
  { name: "smol-toml", in: /^cli\/(config|import)\// },
  { name: "toml-eslint-parser", in: /^cli\/config\/toml_lines\.ts$/ },
  { name: "yaml", in: /^cli\/(import|export|commands\/etcd)\// },
  { name: "sorted-btree", in: /^src\/(store\/|lib\/collections\/sorted_map\.ts$)/ },
  { name: "@aws-sdk/client-s3", in: /^src\/service\/backup\/s3_(target|errors)\.ts$/ },
  { name: "@smithy/node-http-handler", in: /^src\/service\/backup\/s3_transport\.ts$/ },
  { name: "http-proxy-agent", in: /^src\/service\/backup\/s3_transport\.ts$/ },
  { name: "https-proxy-agent", in: /^src\/service\/backup\/s3_transport\.ts$/ },
  { name: "age-encryption", in: /^src\/service\/backup\/encryption\.ts$/ },
  { name: "jose", in: /^src\/auth\/jwt\.ts$/ },
  { name: "bcryptjs", in: /^src\/runtime\/bcrypt\.ts$/ },
  { name: "ws", in: /^src\/runtime\// },
  { name: "preact", in: /^src\/ui\/page\// },
  { name: "@preact/signals", in: /^src\/ui\/page\// },
  { name: "@codemirror", in: /^src\/ui\/page\/keys\/editor\.tsx$/ },
  { name: "@lezer/highlight", in: /^src\/ui\/page\/keys\/editor\.tsx$/ },
  { name: "uplot", in: /^src\/ui\/page\// },
  {
    name: "zod",
    in: /^(cli|src\/api|src\/server|src\/service|src\/protocols\/rest)\/|^src\/store\/groups\/(options|config)\.ts$/,
  },
];

const testNames = new Set(["describe", "expect", "test"]);

/** These run on Bun alone, and clean up or measure after all tests of a file. */
const usersOfHooks = /\/(shared_cluster|survive_seeds|cpu_time|storage_errors_test)\.ts$/;

/** Every import that the tables do not allow. */
export function checkImports(project: Project, sources: readonly Source[]): readonly Violation[] {
  return sources.flatMap((source) =>
    source.imports.flatMap((item) => {
      const wrong = problemOf(project, source.path, item);
      return wrong === null ? [] : [`${source.path}:${item.line}: ${wrong}: "${item.specifier}"`];
    }),
  );
}

function problemOf(project: Project, from: string, item: Import): string | null {
  const { specifier, target } = item;
  if (target !== null && !project.has(target)) return "imports a file that does not exist";
  if (target !== null && !/\.(tsx?|[cm]js|json)$/.test(target)) return "an import path ends in .ts";
  const isProduct = from.startsWith("src/") || from.startsWith("cli/");
  if (!isProduct) return from.startsWith("test/") ? problemOfTest(from, item) : null;
  if (target?.startsWith("src/") && layerOf(target) > layerOf(from)) {
    const name = folderOf(target) === null ? target : `src/${folderOf(target)}`;
    return `src/${folderOf(from)} may not ${item.isType ? "name" : "use"} ${name}, which is in a higher layer`;
  }
  if (exceptions.some((exception) => exception.from.test(from) && exception.to.test(target ?? specifier))) return null;
  if (target !== null) return problemOfOurs(project, from, target, item.isType);
  if (specifier.startsWith("node:")) return problemOfBuiltin(from, specifier);
  const known = packages.find(({ name }) => specifier === name || specifier.startsWith(`${name}/`));
  if (known === undefined) return "not a package that the design names";
  return known.in.test(from) ? null : `only ${known.in.source} may import this package`;
}

/** Tests run on two runtimes and need nothing but the project; the tidy rules themselves need a parser. */
function problemOfTest(from: string, item: Import): string | null {
  const { specifier, target, names } = item;
  if (specifier === "bun:test") {
    const unknown = names.filter((name) => !testNames.has(name) && !(name === "afterAll" && usersOfHooks.test(from)));
    return unknown.length === 0 ? null : `tests use describe, expect and test, not ${unknown.join(", ")}, of`;
  }
  if (target !== null || specifier.startsWith("node:")) return null;
  const loaders = /^test\/(deno|long\/((raft_app\/)?upgrade|raft_examples)_test)\.ts$/;
  if (specifier === "(computed)" && loaders.test(from)) return null;
  if (specifier === "bun:jsc" && from === "test/service/waiting_work_test.ts") return null;
  if (specifier === "fast-check") return null;
  if (specifier === "zod" && /^test\/(runtime\/)?client\//.test(from)) return null;
  if (specifier === "yaml" && from === "test/long/hosts_test.ts") return null;
  if (["valibot", "@valibot/to-json-schema", "arktype"].includes(specifier) && from.startsWith("test/client/"))
    return null;
  if (["yaml", "smol-toml"].includes(specifier) && from.startsWith("test/cli/")) return null;
  if (specifier === "typescript" && /^test\/(tidy|limits\/|long\/api_changes\.ts)/.test(from)) return null;
  if (specifier === "esbuild" && /^test\/long\/(bundlers|package_contents)\.ts$/.test(from)) return null;
  if (from === "test/tools/bundle.mjs") return null; // it has its own package.json
  if (["@grpc/grpc-js", "protobufjs"].includes(specifier) && from.startsWith("test/conformance/")) return null;
  if (specifier === "ws" && from === "test/protocols/etcd/json_socket.ts") return null;
  if (["playwright-core", "axe-core"].includes(specifier) && from.startsWith("test/browser/")) return null;
  if (["bun:sqlite", "bun:ffi"].includes(specifier) && /^test\/(helpers|storage|runtime)\//.test(from)) return null;
  return "a test imports only bun:test, node:* and files of the project";
}

function problemOfBuiltin(from: string, specifier: string): string | null {
  if (specifier === "node:sqlite") return "only src/runtime may import this";
  const builtins = from.startsWith("src/") ? reaches[folderOf(from) ?? ""]?.builtins : null;
  return builtins === undefined || builtins === null || builtins.includes(specifier)
    ? null
    : `src/${folderOf(from)} may not import this built-in module`;
}

function problemOfOurs(project: Project, from: string, target: string, isType: boolean): string | null {
  const fromFolder = folderOf(from);
  const toFolder = folderOf(target);
  if (target === "package.json") return null;
  if (!target.startsWith("src/"))
    return from.startsWith("cli/") && target.startsWith("cli/") ? null : "product code may not import this";
  if (/^src\/runtime\/(bun|deno)/.test(target)) {
    return fromFolder === "runtime" || /^cli\/(bun|deno)\.ts$/.test(from)
      ? null
      : "only cli/bun.ts and cli/deno.ts choose a runtime";
  }
  if (fromFolder === toFolder && from.startsWith("src/")) return problemOfEntry(project, from, target);
  const reach = fromFolder === null ? null : reaches[fromFolder];
  if (reach === undefined) return "the tables of this test do not know this folder";
  if (reach !== null) {
    const mayUse = reach.uses.includes(toFolder ?? "");
    if (!mayUse && !isType) return `src/${fromFolder} may not use src/${toFolder}`;
    if (!mayUse && !reach.types.includes(toFolder ?? "")) return `src/${fromFolder} may not name src/${toFolder}`;
  }
  return problemOfEntry(project, from, target);
}

/** Folders nest. A file outside of one imports what is in it from its mod.ts, if it has one; of several, from the outermost. */
function problemOfEntry(project: Project, from: string, target: string): string | null {
  const folders = target.split("/").slice(0, -1);
  for (let depth = folderOf(target) === "groups" ? 3 : 2; depth <= folders.length; depth++) {
    const folder = `${folders.slice(0, depth).join("/")}/`;
    const mod = `${folder}mod.ts`;
    if (!from.startsWith(folder) && project.has(mod)) return target === mod ? null : `across folders, import ${mod}`;
  }
  return null;
}

/** The position in `layers`. A file outside of them is above all layers. */
function layerOf(path: string): number {
  const layer = layers.indexOf(folderOf(path) ?? "");
  return layer === -1 ? layers.length : layer;
}

/** `raft` for `src/raft/log.ts`, `http` for `src/net/http/head.ts`; null outside of the folders of src. */
function folderOf(path: string): string | null {
  const [top, folder, file] = path.replace(/^src\/(net\/|protocols\/|store\/(?=groups))(?=.*\/)/, "src/").split("/");
  return top === "src" && folder !== undefined && file !== undefined ? folder : null;
}
