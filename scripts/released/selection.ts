/** Selects the black-box tests of a release by what they and their helpers import. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { libraryModules, programModules } from "./checkout.ts";

/** These fixtures assemble nodes from the released sources. Only their client is new, so they judge no server. */
const releasedNodes = ["test/cluster/single_node.ts", "test/cluster/virtual_cluster.ts"];

/** Tests that use this helper pack or compile the sources around them, which are the released sources. */
const packaging = "test/long/project.ts";

/** `platforms` needs release files. `sim` mutates the sources and counts on seeds, which hold for one build only. */
const otherFolders = /\/(platforms|sim)\//;

/** The test files that use the executable or the library, relative to `checkout`. */
export function blackBoxTests(checkout: string): readonly string[] {
  const names = readdirSync(join(checkout, "test"), { recursive: true, encoding: "utf8" });
  const files = names.filter((name) => name.endsWith(".ts")).map((name) => `test/${name}`);
  const graph = new Map(files.map((file) => [file, modulesUsedBy(checkout, file)]));
  const isBlackBox = (file: string): boolean => {
    // Of the nightly tests, which take hours, only those that follow a page of the manual run.
    if (file.startsWith("test/nightly/") && !readFileSync(join(checkout, file), "utf8").includes("docs/")) return false;
    const reached = new Set([file]);
    for (const module of reached) {
      if (releasedNodes.includes(module) && !file.includes("/client/")) continue;
      for (const used of graph.get(module) ?? []) reached.add(used);
    }
    return !reached.has(packaging) && [...programModules, ...libraryModules].some((module) => reached.has(module));
  };
  return files.filter((file) => file.endsWith("_test.ts") && !otherFolders.test(file) && isBlackBox(file)).sort();
}

/** The modules that a file imports or runs as a process. An import of types runs nothing. */
function modulesUsedBy(checkout: string, file: string): readonly string[] {
  const code = readFileSync(join(checkout, file), "utf8").replaceAll(/^import type [^;]*;/gm, "");
  const paths = [...code.matchAll(/"(\.\.?\/[\w./]+\.ts)"/g)].map(([, path = ""]) => posix.join(file, "..", path));
  return paths.filter((path) => existsSync(join(checkout, path)));
}
