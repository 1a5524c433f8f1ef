/** Implements `proa auth`. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { changeRules, readRules } from "../../../src/client/http/user_requests.ts";
import { ProaError } from "../../../src/lib/errors.ts";

export async function setEnabled(enabled: boolean, context: Context): Promise<void> {
  const doing = `${enabled ? "enable" : "disable"} users`;
  const answer = await changeRules(clientOf(context), { method: "POST", path: "/v1/auth", doing, body: { enabled } });
  context.output.confirmation(answer, enabled ? "ok every request needs a user" : "ok no request needs a user");
}

export async function status(context: Context): Promise<void> {
  const answer = await readRules(clientOf(context), "/v1/auth", "show the authentication status");
  const { enabled, user, roles } = answer;
  context.output.result(answer, () => {
    const who = typeof user === "string" ? `; this is ${user}, with the roles ${String(roles) || "none"}` : "";
    return enabled === true ? `enabled: every request needs a user${who}\n` : "disabled: no request needs a user\n";
  });
}

export async function token({ ttl }: { readonly ttl: string | undefined }, context: Context): Promise<void> {
  const { user: named, tls } = context.globals;
  if (named === null && typeof tls?.cert === "string")
    throw new ProaError("USAGE", "Cannot sign in: a token requires a password, not a client certificate", {
      hint: "run proa auth token --user NAME; to create a user with a password: proa user add NAME --role ROLE",
    });
  if (named === null)
    throw new ProaError("USAGE", "Cannot sign in: no user was given", { hint: "proa auth token --user NAME" });
  const [user, password] = await credentials(named, context);
  const body = { user, password, ...(ttl !== undefined && { ttl }) };
  const doing = `sign in ${user}`;
  const answer = await changeRules(clientOf(context), { method: "POST", path: "/v1/auth/token", doing, body });
  context.output.result(answer, () => `${String(answer["token"])}\n`);
}

/** The name and the password that this process signs in with. */
async function credentials(named: string, { env }: Context): Promise<readonly [string, string]> {
  const { processAuthorization } = await import("../../../src/client/credentials.ts");
  const basic = /^Basic (.*)$/.exec(processAuthorization() ?? "")?.[1] ?? "";
  const text = Buffer.from(basic, "base64").toString("utf8");
  const colon = text.indexOf(":");
  return colon === -1 ? [named, env["PROA_PASSWORD"] ?? ""] : [text.slice(0, colon), text.slice(colon + 1)];
}
