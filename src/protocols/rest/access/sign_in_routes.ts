/** `/v1/auth`: the authentication status, and tokens (docs/operating/users.md). */
import { z } from "zod";
import { durationMs } from "../../../lib/duration.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { disableUsers, enableUsers, signIn, tokenTtlMs } from "../../../service/access/users.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

export const authEnabledBody = z.strictObject({ enabled: z.boolean() });
export const tokenBody = z.strictObject({
  user: z.string(),
  password: z.string(),
  ttl: z.string().optional(),
});

/** `GET /v1/auth`. Any client learns whether authentication is enabled. Users also get their own details. */
export const getAuth: Handler = ({ context, target, caller }) => {
  parseQuery(target.query, []);
  const { rules } = context.access;
  const isKnown = rules.enabled && context.access.authorizeNeed(caller, "user") === null;
  const user = isKnown ? caller.user : null;
  const roles = user === null ? [] : (rules.users.get(user)?.roles ?? []);
  return jsonResponse(context, { status: 200 }, { enabled: rules.enabled, user, roles });
};

/** `POST /v1/auth`. */
export const postAuth: Handler = async (exchange) => {
  const action = "enable or disable authentication";
  const { enabled } = await bodyOf(exchange, authEnabledBody, { action, example: '{"enabled":true}' });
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
  const { token, roles } = await signIn(exchange, { name, password, ttlMs });
  return jsonResponse(exchange.context, { status: 200 }, { token, user: name, roles, expires_in_ms: ttlMs });
};

/** Parses a request body. Throws INVALID_REQUEST, with an example, if the body is invalid. */
export async function bodyOf<T>(
  { context, request, target, deadline }: Exchange,
  shape: z.ZodType<T>,
  { action, example }: { readonly action: string; readonly example: string },
): Promise<T> {
  parseQuery(target.query, []);
  const bodyRequest = { action, what: "the body", bytesMax: context.limits.jsonBytesMax, deadline };
  const value = jsonOfBody(await context.bodies.receive(request, bodyRequest), bodyRequest);
  const parsed = shape.safeParse(value);
  if (parsed.success) return parsed.data;
  // The error does not echo the body, which may contain a password.
  const issues = parsed.error.issues.map(({ path, message }) => `${path.join(".") || "it"}: ${message}`);
  throw invalidRequest(action, `the body is invalid: ${issues.slice(0, 3).join("; ")}`, `send ${example}`);
}
