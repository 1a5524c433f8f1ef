/** Confirmation prompts at the terminal. */
import { isatty } from "node:tty";
import { type Output, err } from "../output/output.ts";
import { ProaError } from "../../src/lib/errors.ts";

/** Whether the command is interactive. */
export function isInteractive(output: Pick<Output, "mode">): boolean {
  return output.mode === "table" && isatty(0) && isatty(2);
}

/**
 * At a terminal, asks before a change that cannot be undone, and throws USAGE unless the answer is yes. Scripts and
 * commands with `--yes` are not asked, and `question` is not called for them. It returns null if nothing would be lost.
 */
export async function confirmAtTerminal(
  { yes }: { readonly yes: boolean },
  output: Pick<Output, "mode">,
  question: () => string | null | Promise<string | null>,
): Promise<void> {
  if (yes || !isInteractive(output)) return;
  const text = await question();
  if (text === null || (await askConfirmation(text))) return;
  throw new ProaError("USAGE", "Cancelled: nothing was changed", { hint: "--yes skips the question" });
}

/**
 * An error handler for a lookup that prepares a question. Its error names `operation`, because the user did not ask for
 * the lookup.
 */
export function failAs(operation: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ProaError)) throw error;
    throw error.with({ message: error.message.replace(/^Cannot [^:]*/, () => `Cannot ${operation}`) });
  };
}

/** Whether the answer to `question` is yes. */
async function askConfirmation(question: string): Promise<boolean> {
  err(`${question} [y/N] `);
  const answer = await readTerminalLine();
  if (answer === "") err("\n");
  return /^\s*y(?:es)?\s*$/i.test(answer);
}

/** Reads the terminal's input; "" at end of file. Does not block, so that Ctrl-C ends the command. */
function readTerminalLine(): Promise<string> {
  return new Promise((resolve) => {
    const end = (text: string): void => {
      process.stdin.destroy();
      resolve(text);
    };
    process.stdin.setEncoding("utf8");
    process.stdin.once("data", end);
    process.stdin.once("end", () => end(""));
    process.stdin.resume(); // a password prompt leaves it paused
  });
}
