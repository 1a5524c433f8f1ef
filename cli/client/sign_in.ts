/**
 * Authenticates a command's requests: with --user or PROA_USER and a given or prompted password, or with PROA_TOKEN.
 */
import type { Context } from "../context.ts";
import { askPassword } from "../input/password.ts";
import { authorizationOf } from "../../src/client/credentials.ts";

/** Command groups that contact no cluster, or use only public routes. They never prompt for a password. */
const anonymousCommands: ReadonlySet<string> = new Set([
  "version",
  "config",
  "log",
  "sim",
  "cert",
  "completion",
  "man",
  "demo",
  "context",
]);

/** The `Authorization` header for the user in `context`; undefined if the command needs none. */
export async function signIn({ globals, env }: Context, path: readonly string[]): Promise<string | undefined> {
  if (anonymousCommands.has(path[0] ?? "") && !["cert rotate", "context export"].includes(path.join(" ")))
    return undefined;
  const { user } = globals;
  const token = globals.token ?? env["PROA_TOKEN"]?.trim() ?? "";
  if (user === null) return authorizationOf({ token });
  const colon = user.indexOf(":");
  const name = colon === -1 ? user : user.slice(0, colon);
  const isServerStart = path[0] === "node" && path[1] === "start" && !process.argv.includes("--join");
  const givenPassword = colon === -1 ? env["PROA_PASSWORD"] : user.slice(colon + 1);
  if (givenPassword === undefined && isServerStart) return undefined;
  const password = givenPassword ?? (await askPassword(`password of ${name}: `, "PROA_PASSWORD"));
  return authorizationOf({ user: name, password });
}
