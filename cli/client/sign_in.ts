/**
 * Authenticates a command's requests: with --user or PROA_USER and a given or prompted password, or with PROA_TOKEN.
 */
import type { Context } from "../context.ts";
import { askPassword } from "../input/password.ts";
import { authorizationOf } from "../../src/client/credentials.ts";
import { givenCredentials } from "../../src/client/contexts.ts";

/** The `Authorization` header for the user in `context`; undefined if a password is missing and may not be asked for. */
export async function signIn({ globals, env }: Context, { asksPassword = true } = {}): Promise<string | undefined> {
  const { user } = globals;
  const token = globals.token ?? env["PROA_TOKEN"]?.trim() ?? "";
  if (user === null) return authorizationOf({ token });
  const { user: name = "", password: givenPassword } = givenCredentials(user, env);
  if (givenPassword === undefined && !asksPassword) return undefined;
  const password = givenPassword ?? (await askPassword(`password of ${name}: `));
  return authorizationOf({ user: name, password });
}
