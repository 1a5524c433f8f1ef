/** Compares the result of a command with a transcript, but only in what docs/reference/compatibility.md promises. */
import type { Step } from "./console_blocks.ts";
import type { Result } from "./reader.ts";

/** These commands print data. The output of the other commands of proa is text for people. */
const dataCommand = /\bproa (kv )?(get|ls|incr|watch|txn|export|run|lock|lease grant)( |$)/;
/** A transcript shows these lines of stderr among the data. */
const message = /^(proa: |hint: |watching from )/;
const exitCode = /^exit \d+$/;

/** How `result` breaks the promise of the step, or null. `result` has only the stdout of a command without a terminal. */
export function breachOf({ line, shown }: Step, { status, output }: Result): string | null {
  const showsStatus = line.includes("exit $?");
  const mustFail = /^proa: error/m.test(shown) && !showsStatus;
  if ((status !== 0) !== mustFail) return `exits with ${status}`;
  const printsData = dataCommand.test(line) || !/\bproa |pipeline\.sh/.test(line);
  // A page may omit the whole output, except where it shows that a job is skipped.
  if (shown === "" && !line.includes("--once-per")) return null;
  const promised = (text: string): string[] =>
    text.split(/\r?\n/).filter((each) => (printsData ? each !== "" && !message.test(each) : exitCode.test(each)));
  const [expected, actual] = [promised(shown), promised(output)];
  if (expected.at(-1) === "…") actual.length = Math.min(actual.length, expected.length - 1);
  const wanted = expected.filter((each) => each !== "…");
  const isKept = wanted.length === actual.length && wanted.every((each, at) => fits(each, actual[at]));
  return isKept ? null : "prints other data";
}

/** `…` stands for any text, and an object may have further fields. */
function fits(expected: string, actual: string): boolean {
  const [before, after] = [expected.replaceAll(/"\w+":…,/g, ""), actual].map(objectIn);
  if (before !== null && after !== null) return Bun.deepMatch(before, after);
  return new RegExp(`^${expected.split("…").map(RegExp.escape).join(".*")}$`).test(actual);
}

function objectIn(line: string): object | null {
  const json = /^(?:data: )?(\{".*\})$/.exec(line)?.[1];
  return json === undefined ? null : JSON.parse(json);
}
