/** Checks of package.json that need no installation. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { nodeVersions } from "./helpers/node_builds.ts";
import { serverConsumer } from "./long/consumers.ts";
import { root, sourceOfEntry } from "./long/project.ts";

interface Manifest {
  readonly devDependencies: Readonly<Record<string, string>>;
  readonly engines?: { readonly node?: string };
  readonly exports: Readonly<Record<string, unknown>>;
  readonly bin: string;
  readonly files: readonly string[];
}

const manifestOf = (folder: string): Manifest => JSON.parse(readFileSync(join(root, folder, "package.json"), "utf8"));

test("the package depends on no other package", () => {
  expect(Object.keys(manifestOf(".")).filter((field) => /^(|optional|peer)dependencies$/i.test(field))).toEqual([]);
});

test("every bundled library supports the Node.js versions that the package supports", async () => {
  const entrypoints = [...Object.values(sourceOfEntry), "cli/main.ts"].map((path) => join(root, path));
  const { metafile } = await Bun.build({
    entrypoints,
    target: "node",
    splitting: true,
    packages: "external",
    metafile: true,
  });
  const imports = Object.values(metafile?.inputs ?? {}).flatMap((input) => input.imports.map(({ path }) => path));
  const { devDependencies, engines } = manifestOf(".");
  const libraries = Object.keys(devDependencies).filter((name) => imports.includes(name));
  expect(libraries).toContain("@aws-sdk/client-s3");
  const ranges = libraries.map((name) => [name, manifestOf(join("node_modules", name)).engines?.node]);
  const newer = ranges.filter(
    ([, range = "*"]) => range !== engines?.node && !/^(\*|>= ?(1?\d(\.\d+)*|20(\.0)*))$/.test(range),
  );
  expect(newer).toEqual([]);
});

test("the test of the packed package calls every entry point, on the oldest supported Node.js", () => {
  const called = Object.entries(serverConsumer.imports).filter(([name]) => serverConsumer.body.includes(`${name}.`));
  expect(called.map(([, entry]) => entry)).toEqual(Object.keys(sourceOfEntry));
  expect(manifestOf(".").bin).toBeString(); // one command, which has the name of the package
  expect(manifestOf(".").engines?.node).toStartWith(`^${nodeVersions.oldestClient.replace(/\d+$/, "")}`);
});

test("all conditions of an entry point refer to the same source file", () => {
  for (const [entry, source] of Object.entries(sourceOfEntry)) {
    const conditions = JSON.stringify(manifestOf(".").exports[entry.replace("proa", ".")]);
    expect(new Set(conditions.match(/src\/\w+/g)?.map((path) => `${path}.ts`))).toEqual(new Set([source]));
  }
});

test("the package includes every file that its README and docs link to, except the sources", () => {
  const included = ["README.md", "LICENSE", ...manifestOf(".").files]; // npm always packs the first two
  included.push("src"); // the pages on the internals are for a clone
  const docs = readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" });
  const pages = ["README.md", ...docs.filter((name) => name.endsWith(".md")).map((name) => `docs/${name}`)];
  const targets = pages.flatMap((page) =>
    [...readFileSync(join(root, page), "utf8").matchAll(/\]\(([^):#]+)[)#]/g)].map(([, path = ""]) =>
      posix.join(posix.dirname(page), path),
    ),
  );
  expect(targets).toContain("docs/start/cluster.md");
  expect(targets.filter((path) => !included.some((entry) => `${path}/`.startsWith(`${entry}/`)))).toEqual([]);
});

test("a bundle of the client contains no code of a node, and no packages but ws and sorted-btree", async () => {
  const { metafile } = await Bun.build({ entrypoints: [join(root, "src/connect.ts")], target: "node", metafile: true });
  const files = Object.values(metafile?.outputs ?? {}).flatMap(({ inputs }) => Object.keys(inputs));
  const allowed = [
    /node_modules\/(ws|sorted-btree)\//,
    /^src\/(connect\.ts|(client|lib|wire|api|host|net\/tls)\/)/,
    /^src\/runtime\/(?!.*(sqlite|udp|tcp))/,
    /^src\/demo\/(demo_services|paths)\.ts/, // finds a running demo
  ];
  expect(files).toContain("src/connect.ts");
  expect(files.filter((file) => !allowed.some((pattern) => pattern.test(file)))).toEqual([]);
});
