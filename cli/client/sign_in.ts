/**
 * Authenticates a command's requests: with --user or PROA_USER and a given or prompted password, or with PROA_TOKEN.
 */
import type { Context } from "../context.ts";
import { askPassword } from "../input/password.ts";
import { authorizationOf } from "../../src/client/credentials.ts";
import { connectionSettings } from "./contexts.ts";

/** The `Authorization` header for `context`; null without a user or token, or if a missing password may not be asked for. */
export async function signIn({ globals, env }: Context, { asksPassword = true } = {}): Promise<string | null> {
  const { user, password: givenPassword, token } = connectionSettings(globals, env);
  if (user === undefined) return token === undefined ? null : authorizationOf({ token });
  if (givenPassword === undefined && !asksPassword) return null;
  const password = givenPassword ?? (await askPassword(`password of ${user}: `));
  return authorizationOf({ user, password });
}
