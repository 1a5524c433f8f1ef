/** The routes under `/v1/join`: joining a cluster, and managing join tokens. */
import { z } from "zod";
import { isSameSecret, parseJoinToken } from "../../../auth/join_token.ts";
import { invalidRequest } from "../../../lib/errors.ts";
import { isLoopbackName, parseHost } from "../../../lib/hosts.ts";
import type { ClientCertificate } from "../../../net/http/client_connection.ts";
import type { Server } from "../../../raft/mod.ts";
import { authorize } from "../../../service/call.ts";
import { groupZero } from "../../../service/group.ts";
import { admitHost, offerJoin } from "../../../service/join/admit.ts";
import { joinTokenTtlMsDefault, type StoredToken } from "../../../service/join/join_records.ts";
import { joinMembers, joinRequest } from "../../../service/join/messages.ts";
import { createToken, listTokens, revokeToken } from "../../../service/join/tokens.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

const ttlMsMax = 3650 * 86_400_000;
/** Small, because `POST /v1/join` is read before the caller is authenticated. */
const bytesMax = 16 * 1024;

/** The body of `POST /v1/join/tokens`. */
export const joinTokenBody = z.strictObject({
  ttl_ms: z.int().min(0).max(ttlMsMax).optional(),
  token: z.string().optional(),
});

export const joinTokenJson = z.strictObject({
  id: z.string(),
  expires_at: z.string().nullable(),
  expired: z.boolean(),
});

export const getJoin: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const offer = await offerJoin(exchange, exchange.request.headers.get("x-proa-token-id") ?? "");
  return jsonResponse(exchange.context, { status: 200 }, offer);
};

export const postJoin: Handler = async (exchange) => {
  const grant = await admitHost(exchange, await bodyOf(exchange, joinRequest, "join the cluster"));
  return jsonResponse(exchange.context, { status: 200 }, grant);
};

/** A joining or outdated node has no token. It may list the members with the cluster key or a node certificate. */
export const getJoinMembers: Handler = async (exchange) => {
  const { context, request, target } = exchange;
  parseQuery(target.query, []);
  const status = context.node.status(groupZero);
  if (!isPeer(exchange, status.transport.key) && !isNodeCertificate(request.client.certificate, status.servers))
    await authorize(exchange, "user");
  return jsonResponse(context, { status: 200 }, joinMembers.parse(status));
};

/**
 * A node may start before it is added, so any host name counts. A certificate without key usages is valid for servers
 * even if it belongs to a user, so a common name counts only if it is the host of a member.
 */
function isNodeCertificate(certificate: ClientCertificate | null, servers: readonly Server[]): boolean {
  if (certificate?.isServer !== true) return false;
  if (certificate.alternativeNames.some((name) => /^(?:DNS|IP):/.test(name))) return true;
  return servers.some(({ replicate }) => parseHost(replicate)?.name === certificate.commonName.toLowerCase());
}

/** Without a key or TLS, a cluster with users has its peer ports on loopback. */
function isPeer({ context, request }: Exchange, keyFingerprint: string | null): boolean {
  const presented = request.headers.get("x-proa-cluster-key");
  if (presented === null) return false;
  if (keyFingerprint !== null) return isSameSecret(presented, keyFingerprint);
  return context.certificates().length === 0 && isLoopbackName(request.client.address.replace(/^::ffff:/, ""));
}

export const getJoinTokens: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  return jsonResponse(exchange.context, { status: 200 }, { tokens: (await listTokens(exchange)).map(tokenJson) });
};

export const postJoinTokens: Handler = async (exchange) => {
  const body = await bodyOf(exchange, joinTokenBody, "create a join token");
  const preShared = body.token === undefined ? null : parseJoinToken(body.token);
  const token = await createToken(exchange, { ttlMs: body.ttl_ms ?? joinTokenTtlMsDefault, preShared });
  return jsonResponse(exchange.context, { status: 200 }, { token: token.text, ...tokenJson(token) });
};

export function isJoinTokenPath(path: string): boolean {
  return /^\/v1\/join\/tokens\/[^/]+$/.test(path);
}

export const deleteJoinToken: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const id = exchange.target.path.slice("/v1/join/tokens/".length);
  // Keeps a whole token, sent by mistake, out of the audit log.
  if (id.length > 12) throw invalidRequest("revoke the join token", "the path must end in the id of the token");
  await revokeToken(exchange, id);
  return jsonResponse(exchange.context, { status: 200 }, { revoked: id });
};

function tokenJson({ id, expiresAt }: StoredToken): z.infer<typeof joinTokenJson> {
  if (expiresAt === null) return { id, expires_at: null, expired: false };
  return { id, expires_at: new Date(expiresAt).toISOString(), expired: expiresAt <= Date.now() };
}

async function bodyOf<T>(
  { context, request, target, deadline }: Exchange,
  schema: z.ZodType<T>,
  action: string,
): Promise<T> {
  parseQuery(target.query, []);
  const bodyInfo = { action, what: "the body" };
  const parsed = schema.safeParse(
    jsonOfBody(await context.bodies.receive(request, { ...bodyInfo, bytesMax, deadline }), bodyInfo),
  );
  if (parsed.success) return parsed.data;
  throw invalidRequest(
    action,
    parsed.error.issues.map(({ path, message }) => `${path.join(".")}: ${message}`).join("; "),
  );
}
