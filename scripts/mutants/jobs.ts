/** Removed fixes in jobs, written files, imports and exports. A generated test must find each with the seed 1. */
import type { Edit, Mutant, Scenario } from "./mutant.ts";

const env = { FUZZ_SEED: "1" };
const words = { env, file: "test/long/generated/jobs_test.ts", title: "a program gets its words" };
const periods = { ...words, title: "jobs that share locks" };
const files = { env, file: "test/long/generated/written_files_test.ts", title: "a directory without a reload" };
const retries = { ...files, title: "a directory with retries" };
const roundTrips = { env, file: "test/long/generated/round_trips_test.ts", title: "keys survive an export as" };
const settings = { ...roundTrips, title: "piped settings" };

function edge(name: string, scenario: Scenario, ...edits: readonly Edit[]): Mutant {
  return { name: `edge: ${name}`, scenario, edits };
}

export const jobMutants: readonly Mutant[] = [
  edge("an argument is replaced by one that looks alike", words, {
    file: "src/runtime/bun_launcher.ts",
    find: "this.arguments.at(at - words.length);",
    replace: `this.arguments.findLast((each) => String(each).replaceAll("\\uFFFD", "") === word.replaceAll("\\uFFFD", ""));`,
  }),
  edge("a lock passes its own options to its program", words, {
    file: "cli/parser/command_line.ts",
    find: "if (ambiguous === undefined) return",
    replace: "if (true) return",
  }),
  edge("jobs with different periods share one claim", periods, {
    file: "src/client/once_per.ts",
    find: "(claims.get(periodMs) ?? -Infinity) >=",
    replace: "Math.max(...claims.values()) >=",
  }),
  edge(
    "a file that was changed locally is not written again",
    files,
    {
      file: "cli/commands/kv/watch_known_files.ts",
      find: "if (status?.isFile() !== true ||",
      replace: "if (this.written.has(item)) return true; if (status?.isFile() !== true ||",
    },
    {
      file: "cli/commands/kv/watch_plan.ts",
      find: "missing.length > 0 || !holds(file,",
      replace: '!holds(missing.length > 0 ? "" : file,',
    },
  ),
  edge("a file that was deleted locally loses its access", files, {
    file: "cli/commands/kv/watch_files.ts",
    find: 'formerAccess: this.known.lastAccessOf(path, "file"),',
    replace: "",
  }),
  edge("the retry of a reload ignores a corrected key", retries, {
    file: "cli/commands/kv/watch_exec.ts",
    find: "attempts === 1 ? first : refresh();",
    replace: "first;",
  }),
  edge("the mask of an ACL opens a replaced file to its group", files, {
    file: "src/lib/files/file_access.ts",
    find: "const { owner, mode, acl } = access;",
    replace: "const { owner, mode } = access; const acl = undefined;",
  }),
  edge(
    "an empty cluster removes the written files",
    files,
    { file: "src/client/watch/mirror.ts", find: "pin.id = null;", replace: "pin.id = pin.lineage = null;" },
    {
      file: "cli/commands/kv/watch_files.ts",
      find: "if (isForeign) {",
      replace: "if (false) {",
    },
  ),
  edge(
    "a batch that fails removes files",
    files,
    { file: "cli/commands/kv/watch_files.ts", find: "if (isDisplaced(name)) remove(name);", replace: "remove(name);" },
    {
      file: "src/lib/files/atomic_file.ts",
      find: "rollback.onFailure(() => fs.renameSync(temporary, path));",
      replace: "",
    },
  ),
  edge("piped INI is read as TOML", settings, {
    file: "cli/import/documents.ts",
    find: "toml.pairs.every((pair) => ini.has(textOf(pair)))",
    replace: "true",
  }),
  edge("exports skip registered services", roundTrips, {
    file: "src/client/leases/protected_keys.ts",
    find: "(item.value?.length ?? 0) === 0",
    replace: "true",
  }),
];
