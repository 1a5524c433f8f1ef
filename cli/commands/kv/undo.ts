/** Safeguards for bulk changes: a confirmation prompt, and the command that undoes the change. */
import { noteCommand } from "../../client/suggested_commands.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import type { Context } from "../../context.ts";
import { stdoutIsTerminal, warn } from "../../output/output.ts";
import { lookUp } from "./lookup.ts";
import { kvCommand, type TypedKeys } from "./hints.ts";
import { Admin } from "../../../src/client/admin.ts";

/** The changes after revision `from`, up to `until`. */
interface Span {
  readonly from: number;
  readonly until: number;
}

/** Asks at a terminal, and throws USAGE unless the reply is yes. Scripts are not asked. */
export async function confirmEveryKey(action: string, context: Context): Promise<void> {
  const { canAsk, requireConfirmation } = await import("../../input/confirmation.ts");
  const scope = `the space ${context.globals.space ?? "default"} at ${endpointsOf(context).join(",")}`;
  if (canAsk({ mode: "table" })) await requireConfirmation(`${action} of ${scope}?`);
}

/** At a terminal, prints the command that undoes a change. */
export function printUndo(keys: TypedKeys, { from, until }: Span, context: Context): void {
  if (isInteractive(context))
    noteCommand(["undo: ", kvCommand("revert", keys, ["--rev", from, "--until", until])], context);
}

/** Whether the undo command of every change is printed. */
export function isInteractive({ output }: Context): boolean {
  return stdoutIsTerminal() && !output.quiet && output.mode === "table";
}

/** The approximate size of a version in the history, in addition to its key and value. Bytes. */
const versionOverheadBytes = 200;

/** The size of the space's keys and values; null if it is unavailable. */
export function spaceBytes(context: Context): Promise<number | null> {
  const { globals } = context;
  return lookUp(async (client) => (await new Admin(() => client).space(globals.space ?? "default")).bytes, context);
}

/** Warns if the deleted data does not fit in the history. The size is an estimate, which concurrent writes distort. */
export async function warnIfUndoExpires(
  {
    bytesBefore,
    deleted,
    message,
  }: { readonly bytesBefore: number; readonly deleted: number; readonly message: string },
  context: Context,
): Promise<void> {
  const [after, limit] = await Promise.all([
    spaceBytes(context),
    lookUp(async (client) => (await new Admin(() => client).settings()).history_bytes, context),
  ]);
  const bytesPerKey = versionOverheadBytes + Buffer.byteLength(message); // each tombstone counts the message
  if (after === null || limit === null || bytesBefore - after + deleted * bytesPerKey <= limit) return;
  warn(`the deleted data exceeds history_bytes (${limit}), so the undo command may already have expired`);
}
