/** Confirmation prompts at the terminal. */
import { isatty } from "node:tty";
import { type Output, err } from "../output/output.ts";

/** Whether the command is interactive. */
export function isInteractive(output: Pick<Output, "mode">): boolean {
  return output.mode === "table" && isatty(0) && isatty(2);
}

/** Whether the answer to `question` is yes. */
export async function askConfirmation(question: string): Promise<boolean> {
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
    process.stdin.once("data", (bytes: Uint8Array) => end(new TextDecoder().decode(bytes)));
    process.stdin.once("end", () => end(""));
  });
}
