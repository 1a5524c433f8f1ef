/**
 * Authenticates a command's requests: with --user or PROA_USER and a given or prompted password, or with PROA_TOKEN.
 */
import type { Context } from "../context.ts";
import { askPassword } from "../input/password.ts";
import { authorizationOf } from "../../src/client/credentials.ts";
import { givenCredentials } from "../../src/client/contexts.ts";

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
  const { user: name = "", password: givenPassword } = givenCredentials(user, env);
  const isServerStart = path[0] === "node" && path[1] === "start" && !process.argv.includes("--join");
  if (givenPassword === undefined && isServerStart) return undefined;
  const password = givenPassword ?? (await askPassword(`password of ${name}: `));
  return authorizationOf({ user: name, password });
}
