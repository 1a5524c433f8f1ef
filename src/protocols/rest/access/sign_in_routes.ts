/** `/v1/auth`: whether users are enforced, and tokens for those who sign in (docs/operating/users.md). */
import { z } from "zod";
import { durationMs } from "../../../lib/duration.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { jsonOfBody } from "../request/body.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";
import { noUser } from "../../../service/access/access_errors.ts";
import { Caller } from "../../../service/access/caller.ts";
import { disableUsers, enableUsers } from "../../../service/access/rules_changes.ts";

/** How long a token counts. Milliseconds. */
const tokenTtlMs = { usual: 3600_000, min: 1000, max: 24 * 3600_000 };

export const enforcementBody = z.strictObject({ enabled: z.boolean() });
export const tokenBody = z.strictObject({
  user: z.string(),
  password: z.string(),
  ttl: z.string().optional(),
});

/** `GET /v1/auth`. Tells anybody whether it needs a user, and users what they have. */
export const getAuth: Handler = ({ context, target, caller }) => {
  parseQuery(target.query, []);
  const { rules } = context.access;
  const isKnown = rules.enabled && context.access.problemWithNeed(caller, "user") === null;
  const user = isKnown ? caller.user : null;
  const roles = user === null ? [] : (rules.users.get(user)?.roles ?? []);
  return jsonResponse(context, { status: 200 }, { enabled: rules.enabled, user, roles });
};

/** `POST /v1/auth`. */
export const postAuth: Handler = async (exchange) => {
  const action = "enable or disable users";
  const { enabled } = await bodyOf(exchange, enforcementBody, { action, example: '{"enabled":true}' });
  if (enabled) await enableUsers(exchange);
  else await disableUsers(exchange);
  return jsonResponse(exchange.context, { status: 200 }, { enabled });
};

/** `POST /v1/auth/token`. */
export const postToken: Handler = async (exchange) => {
  const action = "sign in";
  const example = '{"user":"ada","password":"…"}';
  const { user: name, password, ttl } = await bodyOf(exchange, tokenBody, { action, example });
  const ttlMs = ttl === undefined ? tokenTtlMs.usual : (durationMs(ttl) ?? 0);
  if (!(ttlMs >= tokenTtlMs.min && ttlMs <= tokenTtlMs.max))
    throw invalidRequest(action, `ttl is ${JSON.stringify(ttl)}, not a duration from 1s to 24h`, "for example 12h");
  const { token, roles } = await signInFor(exchange, { name, password }, ttlMs);
  return jsonResponse(exchange.context, { status: 200 }, { token, user: name, roles, expires_in_ms: ttlMs });
};

/** A token for a name and a password, whichever API asks. Throws UNAUTHORIZED. */
export async function signIn(
  exchange: Exchange,
  who: { readonly name: string; readonly password: string },
): Promise<string> {
  return (await signInFor(exchange, who, tokenTtlMs.usual)).token;
}

async function signInFor(
  { context: { access }, request }: Exchange,
  { name, password }: { readonly name: string; readonly password: string },
  ttlMs: number,
): Promise<{ readonly token: string; readonly roles: readonly string[] }> {
  const basic = Buffer.from(`${name}:${password}`).toString("base64");
  const signing = new Caller(request.client.address, { authorization: `Basic ${basic}`, commonName: null });
  await access.identify(signing);
  if (!access.rules.enabled || access.problemWithNeed(signing, "user") !== null) await access.renew(signing);
  if (!access.rules.enabled) throw invalidRequest("sign in", "this cluster has no users enabled", "no token is needed");
  const problem = access.problemWithNeed(signing, "user");
  const user = access.rules.users.get(name);
  if (problem !== null || user === undefined) throw problem ?? noUser();
  return { token: access.tokenOf(user, ttlMs), roles: user.roles };
}

/** The body of a request. Throws INVALID_REQUEST, with an example, where it is none. */
export async function bodyOf<T>(
  { context, request, target, deadline }: Exchange,
  shape: z.ZodType<T>,
  { action, example }: { readonly action: string; readonly example: string },
): Promise<T> {
  parseQuery(target.query, []);
  const wanted = { action, what: "the body", bytesMax: context.limits.jsonBytesMax, deadline };
  const value = jsonOfBody(await context.bodies.receive(request, wanted), wanted);
  const parsed = shape.safeParse(value);
  if (parsed.success) return parsed.data;
  // What was sent is not repeated: it may hold a password.
  const places = parsed.error.issues.map(({ path, message }) => `${path.join(".") || "it"}: ${message}`);
  throw invalidRequest(action, `the body is invalid: ${places.slice(0, 3).join("; ")}`, `send ${example}`);
}
