/** Selects the black-box tests of the newest release by what they and their helpers import. */
import { execFileSync } from "node:child_process";
import { posix } from "node:path";
import { latestRelease } from "../../test/helpers/released_build.ts";
import { slowestFirst } from "../checks/timings.ts";
import { libraryModules, programModules } from "./checkout.ts";

/** These fixtures assemble nodes from the released sources. Only their client is new, so they judge no server. */
const releasedNodes = ["test/cluster/single_node.ts", "test/cluster/virtual_cluster.ts"];

/** Tests that use this helper pack or compile the sources around them, which are the released sources. */
const packaging = "test/long/project.ts";

const omitted = [
  /\/platforms\//, // they need release files
  /\/sim\//, // they mutate the sources and count on seeds, which hold for one build only
  /\/extended\/(?!runbook_test)/, // only the runbook follows procedures of the manual
  /\/long\/(released_|.*upgrade_test)/, // they concern still older releases, which the current tests cover
  /\/loaded_modules_test/, // it inspects the modules inside the executable
  /\/generated\/operator_test/, // it parses the wording of hints, which any release may change
];

/** The test files that use the executable or the library, slowest first. */
export function blackBoxTests(): readonly string[] {
  const modules = releasedModules();
  const isBlackBox = (file: string): boolean => {
    const testsClient = file.includes("/client/");
    const reached = new Set([file]);
    for (const module of reached) {
      if (releasedNodes.includes(module) && !testsClient) continue;
      for (const used of modules.get(module)?.uses ?? []) reached.add(used);
    }
    const reaches = (paths: readonly string[]): boolean => paths.some((path) => reached.has(path));
    const startsNode = reaches(programModules) || [...reached].some((path) => modules.get(path)?.startsNode);
    if (reached.has(packaging) || (reaches(releasedNodes) && !testsClient && !startsNode)) return false;
    return reaches([...programModules, ...libraryModules]);
  };
  const tests = [...modules.keys()].filter(
    (file) => file.endsWith("_test.ts") && !omitted.some((each) => each.test(file)),
  );
  return slowestFirst(tests.filter(isBlackBox), git("show", `${latestRelease}:test/timings.json`));
}

/** The files in `test`, with the modules that each imports or runs as a process. An import of types runs nothing. */
function releasedModules(): ReadonlyMap<string, { readonly uses: readonly string[]; readonly startsNode: boolean }> {
  const lines = git("grep", "--null", "--no-line-number", "", latestRelease, "--", "test/*.ts").split("\n");
  const files = Map.groupBy(lines, (line) => line.slice(latestRelease.length + 1, line.indexOf("\0")));
  return new Map(
    [...files].map(([file, own]) => {
      const text = own.map((line) => line.slice(line.indexOf("\0") + 1)).join("\n");
      const paths = text.replaceAll(/^import type [^;]*;/gm, "").match(/(?<=")\.\.?\/[\w./]+\.ts(?=")/g) ?? [];
      return [
        file,
        { uses: paths.map((path) => posix.join(file, "..", path)), startsNode: text.includes("startNode(") },
      ];
    }),
  );
}

function git(...args: readonly string[]): string {
  return execFileSync("git", args, { cwd: `${import.meta.dirname}/../..`, encoding: "utf8", maxBuffer: Infinity });
}
