/** Runs the keeper of a command's saved context, from before the first request until the command has ended. */
import type { Context } from "../context.ts";
import { followEndpoints } from "./endpoints.ts";
import { warn } from "../output/output.ts";
import type { Authentication } from "../../src/client/credentials.ts";
import { plainHttp } from "../../src/client/security.ts";

/** How long an import waits for a cluster that may be out of reach. Milliseconds. */
const firstContactMs = 1000;

/** The name of the context that a command has imported, by the authentication of that command. */
const imported = new WeakMap<Authentication, string>();

/** `given` with a keeper, if the command uses a saved context that it can write. */
export async function keepContext(given: Authentication, { globals, env, output }: Context): Promise<Authentication> {
  if (globals.kept === undefined) return given;
  const { withKeeper } = await import("../../src/client/context/files.ts");
  const kept = withKeeper(given, globals.kept, { env, trace: (line) => output.trace(line) });
  if (kept.keeper !== undefined) followEndpoints(globals, kept.keeper);
  kept.keeper?.subscribe(() => undefined); // any command may turn out to run for long
  return kept;
}

/** Makes this machine known as a user of the certificate of the context `name`, once the command has its result. */
export function reportAtEnd(name: string, { authentication }: Context): void {
  imported.set(authentication, name);
}

/** Never fails. */
async function report(name: string, { env, output }: Context): Promise<void> {
  const { withKeeper } = await import("../../src/client/context/files.ts");
  const plain = { security: plainHttp, authorization: null, clusterId: undefined };
  const options = { env, trace: (line: string): void => output.trace(line) };
  const { keeper } = withKeeper(plain, { name, hasOwnEndpoints: false }, options);
  await keeper?.ask(firstContactMs);
  await keeper?.settle();
}

/** Waits for a refresh in flight. The command has its result, so `stopTimer` first lifts its time limit. */
export async function finishKeeping(context: Context, stopTimer?: () => void): Promise<void> {
  const { authentication, globals } = context;
  const { keeper } = authentication;
  const name = imported.get(authentication);
  if ((keeper ?? name) !== undefined) stopTimer?.();
  if (name !== undefined) await report(name, context);
  if (keeper === undefined) return;
  await keeper.settle();
  const warning = await keeper.expiryWarning();
  if (warning === null) return;
  const time = `${new Date(warning.expiresAt).toISOString().slice(0, 19)}Z`;
  warn(`the certificate of the context ${globals.context} expires at ${time}, and ${warning.reason}`);
}
