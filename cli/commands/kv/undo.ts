/** Safeguards of bulk changes at a terminal: the question before, and the command that undoes the change. */
import { connectionFlags } from "../../client/connection_options.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import type { Context } from "../../context.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import type { RangeOptions } from "./range.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { quoteLine } from "../../../src/lib/shell_quote.ts";

/** Asks at a terminal, and throws USAGE unless the reply is yes. Scripts are not asked. */
export async function confirmEveryKey(action: string, context: Context): Promise<void> {
  const { canAsk, isYes } = await import("../../input/yes.ts");
  const place = `the space ${context.globals.space ?? "default"} at ${endpointsOf(context).join(",")}`;
  if (!canAsk({ mode: "table" }) || (await isYes(`${action} of ${place}?`))) return;
  throw new ProaError("USAGE", "Cancelled: nothing was changed", { hint: "--yes skips the question" });
}

/** Prints the command that undoes the changes after revision `from`, up to `until`. */
export function printUndo(
  { key, prefix, start, end, keyEncoding = "text" }: Partial<RangeOptions> & { readonly key?: string | undefined },
  { from, until }: { readonly from: number; readonly until: number },
  context: Context,
): void {
  if (!stdoutIsTerminal()) return;
  const range = Object.entries({ prefix, start, end }).flatMap(([name, text]) => {
    if (text === undefined) return [];
    return text.startsWith("-") ? [`--${name}=${text}`] : [`--${name}`, text];
  });
  const words = [...range, "--rev", String(from), "--until", String(until), ...connectionFlags(context)];
  if (keyEncoding !== "text") words.push("--key-encoding", keyEncoding);
  if (key !== undefined) words.push("--", key);
  context.output.note(`undo: proa kv revert ${quoteLine(words)}`);
}
