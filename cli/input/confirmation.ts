/** Confirmation prompts at the terminal. */
import { isatty } from "node:tty";
import { isOnlyCommandOfTerminal, isTypedCommand } from "./typed_command.ts";
import { type Output, err } from "../output/output.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** How long a question waits as the terminal's only command, which a script may have started. Milliseconds. */
const unattendedWaitMs = 30_000;

/** Whether a person may be there to answer: the command was typed, or has a terminal of its own. False in a script. */
export function canAsk(output: Pick<Output, "mode">): boolean {
  return output.mode === "table" && isatty(0) && isatty(2) && (isTypedCommand() || isOnlyCommandOfTerminal());
}

/** Whether a person typed the command, and can answer a question. */
export function isInteractive(output: Pick<Output, "mode">): boolean {
  return canAsk(output) && isTypedCommand();
}

/**
 * Asks before a change that cannot be undone, and throws USAGE unless the answer is yes. Scripts, even under a terminal,
 * and commands with `--yes` are not asked, and `question` is not called for them. It returns null if nothing would be lost.
 */
export async function confirmAtTerminal(
  { yes }: { readonly yes: boolean },
  output: Pick<Output, "mode">,
  question: () => string | null | Promise<string | null>,
): Promise<void> {
  if (yes || !isInteractive(output)) return;
  const text = await question();
  if (text !== null) await requireConfirmation(text);
}

/** Also asks under `ssh -t`, so it is only for the loss of a whole space or cluster. Requires {@link canAsk}. Throws USAGE. */
export async function requireConfirmation(question: string): Promise<void> {
  if (await askConfirmation(question)) return;
  throw new ProaError("USAGE", "Cancelled: nothing was changed", { hint: "--yes skips the question" });
}

/**
 * An error handler for a lookup that prepares a question. Its error names `operation`, because the user did not ask for
 * the lookup.
 */
export function failAs(operation: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ProaError)) throw error;
    const problem = lookupProblem(error);
    throw problem === null ? error : error.with({ message: { action: operation, problem } });
  };
}

/** Null if the node's own message is needed, as for a denial. */
function lookupProblem({ code, revision, action, problem }: ProaError): string | null {
  if (["NOT_FOUND", "NO_SPACE", "LEASE_NOT_FOUND"].includes(code)) return "it does not exist";
  if (code === "FUTURE_REVISION") return `the store is at revision ${revision}`;
  if (code === "COMPACTED") return `the history starts at revision ${revision}`;
  return action === undefined ? null : problem;
}

/** Whether the answer to `question` is yes. */
async function askConfirmation(question: string): Promise<boolean> {
  err(`${question} [y/N] `);
  const answer = await readTerminalLine();
  if (answer === "") err("\n");
  return /^\s*y(?:es)?\s*$/i.test(answer);
}

/** Reads the terminal's input; "" at end of file or of the wait. Does not block, so that Ctrl-C ends the command. */
function readTerminalLine(): Promise<string> {
  return new Promise((resolve) => {
    const end = (text: string): void => {
      clearTimeout(timer);
      process.stdin.destroy();
      resolve(text);
    };
    const timer = isTypedCommand() ? undefined : setTimeout(() => end(""), unattendedWaitMs);
    process.stdin.setEncoding("utf8");
    process.stdin.once("data", end);
    process.stdin.once("end", () => end(""));
    process.stdin.resume(); // a password prompt leaves it paused
  });
}
