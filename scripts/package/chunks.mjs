/**
 * Decides which modules share a file. esbuild makes one chunk for each set of entry points and `import()` targets that
 * reach a module, which would give several hundred small files. Each costs a disk block, and time in the loader.
 */
import { basename, dirname, posix, relative, sep } from "node:path";
import { commandEntry, root, virtualModules } from "./settings.mjs";

const client = "src/connect.ts";
const mainEntry = "src/mod.ts";
/** Registers itself when it loads, so it shares no file with modules that other runtimes use. */
const nodeRuntime = "src/runtime/node.ts";

/** The large parts, which a process loads as a whole or not at all. */
const parts = ["src/raft_library.ts", "src/raft_testing.ts", "src/server/store_node.ts", nodeRuntime, "cli/main.ts"];

/**
 * Maps modules to groups. The client is one group. The modules of the parts share a group if the same parts import
 * them. The other modules of the commands share a group if they need the same groups and libraries, so that a short
 * command loads no node. `graph` is the `inputs` of a metafile.
 */
function groupsOf(graph) {
  const groups = new Map([...staticImports(graph, client)].map((path) => [path, "client"]));
  const inParts = parts.map((part) => staticImports(graph, part));
  // A program that only connects also reaches these modules, so they must not share a file with a node's code.
  const nearClient = new Set([...staticImports(graph, mainEntry), ...importsOf(graph, client, () => true)]);
  for (const path of Object.keys(graph).filter((path) => !nearClient.has(path) && path !== nodeRuntime)) {
    const users = parts.filter((_part, at) => inParts[at].has(path));
    if (users.length > 0) groups.set(path, users.join());
  }
  const ofCommands = Object.keys(graph).filter((path) => path.startsWith("cli/") && !groups.has(path));
  const always = new Set([...staticImports(graph, "cli/main.ts")].map((path) => groups.get(path)));
  for (const path of ofCommands.filter((path) => path !== commandEntry)) {
    const needs = [...staticImports(graph, path)]
      .filter((other) => !other.startsWith("cli/") && !other.startsWith("node:"))
      .flatMap((other) => (other in graph ? (groups.get(other) ?? []) : other))
      .filter((need) => !always.has(need));
    groups.set(path, `commands ${[...new Set(needs)].sort().join(" ")}`);
  }
  return groups;
}

/** The modules and libraries that load with `source`. */
function staticImports(graph, source) {
  return importsOf(graph, source, ({ kind }) => kind === "import-statement");
}

function importsOf(graph, source, isFollowed) {
  const reached = new Set([source]);
  for (const path of reached)
    for (const target of graph[path]?.imports.filter(isFollowed) ?? []) reached.add(target.path);
  return reached;
}

/**
 * esbuild has no option for groups. These plugins make every import into a group also import all of its members, so that
 * the same entry points reach all of them. Unused code is still removed.
 */
export function groupedChunks(graph) {
  const groups = groupsOf(graph);
  const groupOf = (path) => groups.get(path);
  const redirect = {
    name: "grouped chunks",
    setup: (bundler) =>
      bundler.onResolve({ filter: /^\.\.?\/.*\.ts$/, namespace: "file" }, ({ path, importer, kind }) => {
        if (kind === "entry-point") return null;
        const from = relative(root, importer).replaceAll(sep, "/");
        const target = posix.join(posix.dirname(from), path);
        const isInside = kind === "import-statement" && groupOf(from) === groupOf(target);
        return isInside || !groups.has(target) ? null : { path: target, namespace: "member" };
      }),
  };
  return [
    redirect,
    virtualModules("member", (path) => `import "group:${groupOf(path)}"; export * from "./${path}";`),
    virtualModules("group", (group) =>
      Object.keys(graph)
        .flatMap((path) => (groupOf(path) === group ? `import "./${path}";` : []))
        .join(""),
    ),
  ];
}

/**
 * Grouping leaves chunks without code: some are empty, and some only forward the exports of a group to an `import()`.
 * Returns the other files. A chunk has no side effects, so it is loaded only if a name is imported from it.
 */
export function withoutEmptyChunks(outputFiles) {
  const files = outputFiles.map(({ path, text }) => ({
    path,
    text: text.replace(/^import "\..*\/chunk-\w+\.js";\n/gm, ""),
  }));
  const forwarding = /^import \{[\w\s,]+\} from "[^"]+\/(chunk-\w+\.js)";\s*export \{[\w\s,]+\};\s*$/;
  const targets = new Map(
    files.map(({ path, text }) => [basename(path), text.includes(" as ") ? undefined : forwarding.exec(text)?.[1]]),
  );
  const chunkName = /(?<="\.(?:\.\/chunks)?\/)[\w.-]+\.js(?=")/g;
  for (const file of files) file.text = file.text.replace(chunkName, (name) => targets.get(name) ?? name);
  const used = new Set(files.flatMap(({ text }) => text.match(chunkName) ?? []));
  return files.filter(({ path }) => basename(dirname(path)) !== "chunks" || used.has(basename(path)));
}
