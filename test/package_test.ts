/** Checks of package.json that need no installation. */
import { expect, test } from "bun:test";
import { spawnSync } from "./helpers/child_process.ts";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, posix } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

const root = dirname(dirname(fileURLToPath(import.meta.url)));

interface Conditions {
  readonly [condition: string]: string | Conditions;
}

interface Manifest {
  readonly dependencies: Readonly<Record<string, string>>;
  readonly engines?: { readonly node?: string };
  readonly exports: Readonly<Record<string, string | Conditions>>;
  readonly bin: string;
  readonly files: readonly string[];
}

const manifestOf = (folder: string): Manifest => JSON.parse(readFileSync(join(root, folder, "package.json"), "utf8"));

test("every dependency supports the Node.js versions that the package supports", () => {
  const { dependencies, engines } = manifestOf(".");
  const ranges = Object.keys(dependencies).map((name) => [name, manifestOf(join("node_modules", name)).engines?.node]);
  const newer = ranges.filter(
    ([, range = "*"]) => range !== engines?.node && !/^(\*|>= ?(1?\d(\.\d+)*|20(\.0)*))$/.test(range),
  );
  expect(newer).toEqual([]);
});

test("every entry point has an existing source file", () => {
  const { exports, bin } = manifestOf(".");
  const pathsOf = (entry: string | Conditions): string[] =>
    typeof entry === "string" ? [entry] : Object.values(entry).flatMap(pathsOf);
  const paths = pathsOf(exports).filter((path) => path !== "./package.json");
  const sources = [bin, ...paths].map((path) =>
    path.replace(/^\.\/(dist\/npm\/(cjs\/)?)?/, "").replace(/\.(js|d\.ts)$/, ".ts"),
  );
  expect(new Set(sources)).toEqual(
    new Set(["cli/node.ts", "src/mod.ts", "src/connect.ts", "src/raft_library.ts", "src/raft_testing.ts"]),
  );
  expect(sources.filter((source) => !existsSync(join(root, source)))).toEqual([]);
});

test("the package includes every file that its README and docs link to", () => {
  const included = ["README.md", "LICENSE", ...manifestOf(".").files]; // npm always packs the first two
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

test("the client bundle is under 77 kB when minified and gzipped", () => {
  const build = ["build", join(root, "src", "connect.ts"), "--target=node", "--minify"];
  const { stdout } = spawnSync(process.execPath, build, { maxBuffer: 10_000_000 });
  expect(stdout.length).toBeGreaterThan(10_000);
  expect(gzipSync(stdout).length).toBeLessThan(77_000);
});
