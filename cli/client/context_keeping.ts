/** Runs the keeper of a command's saved context, from before the first request until the command has ended. */
import type { Context } from "../context.ts";
import { followEndpoints } from "./endpoints.ts";
import { warn } from "../output/output.ts";
import type { Authentication } from "../../src/client/credentials.ts";

/** `given` with a keeper, if the command uses a saved context that it can write. */
export async function keepContext(given: Authentication, { globals, env, output }: Context): Promise<Authentication> {
  if (globals.kept === undefined) return given;
  const { withKeeper } = await import("../../src/client/context/files.ts");
  const kept = withKeeper(given, globals.kept, { env, trace: (line) => output.trace(line) });
  if (kept.keeper !== undefined) followEndpoints(globals, kept.keeper);
  kept.keeper?.subscribe(() => undefined); // any command may turn out to run for long
  return kept;
}

/** Waits for a refresh in flight. The command has its result, so `stopTimer` first lifts its time limit. */
export async function finishKeeping({ authentication, globals }: Context, stopTimer?: () => void): Promise<void> {
  const { keeper } = authentication;
  if (keeper === undefined) return;
  stopTimer?.();
  await keeper.settle();
  const warning = await keeper.expiryWarning();
  if (warning === null) return;
  const time = `${new Date(warning.expiresAt).toISOString().slice(0, 19)}Z`;
  warn(`the certificate of the context ${globals.context} expires at ${time}, and ${warning.reason}`);
}
