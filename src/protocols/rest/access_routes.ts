/** `/v1/auth`, `/v1/users` and `/v1/roles`: authentication, users, roles and permissions (docs/reference/access.md). */
import { routeHandlers } from "./request/handlers.ts";
import {
  enableUsers,
  disableUsers,
  tokenTtlMs,
  signIn,
  readPolicy,
  changeRules,
  readRole,
  digestOfPassword,
  readUser,
} from "../../service/access/users.ts";
import { durationMs } from "../../lib/time/duration.ts";
import { invalidRequest, proa, ProaError } from "../../lib/errors.ts";
import { userJson, roleJson, rightOf, grantedRightOf } from "../../service/access/rules_json.ts";
import { addCertificate, listCertificates, revokeCertificate } from "../../service/access/certificates.ts";
import { issueClientCertificate } from "../../service/access/certificate_issue.ts";
import { updateContext } from "../../service/access/client_context.ts";
import { checkedName } from "../../service/access/policy_limits.ts";
import type { RulesChange } from "../../wire/mod.ts";
import { authorize, awaitApplied, afterChange } from "../../service/call.ts";
import { rootRole } from "../../auth/policy_state.ts";
import type { Exchange } from "./request/exchange.ts";
import type { Json } from "../../api/types.ts";

export const accessHandlers = routeHandlers({
  /** Any client learns whether authentication is enabled. Users also get their own details. */
  "GET /v1/auth"({ context: { access }, caller }) {
    const { enabled, users } = access.rules;
    const user = enabled && access.authorizeNeed(caller, "user") === null ? caller.user : null;
    return { enabled, user, roles: user === null ? [] : (users.get(user)?.roles ?? []) };
  },
  async "POST /v1/auth"(exchange, { body: { enabled } }) {
    await (enabled ? enableUsers : disableUsers)(exchange);
    return { enabled };
  },
  async "POST /v1/auth/token"(exchange, { body: { user: name, password, ttl } }) {
    const ttlMs = ttl === undefined ? tokenTtlMs.usual : (durationMs(ttl) ?? 0);
    if (!(ttlMs >= tokenTtlMs.min && ttlMs <= tokenTtlMs.max))
      throw invalidRequest(
        "sign in",
        `ttl is ${JSON.stringify(ttl)}, not a duration from 1s to 24h`,
        "for example 12h",
      );
    const { token, roles } = await signIn(exchange, { name, password, ttlMs });
    return { token, user: name, roles, expires_in_ms: ttlMs };
  },
  "POST /v1/auth/expiries": ({ context: { access } }, { body: { tokens } }) => ({
    tokens: access.rules.enabled ? access.slidingTokens.merge(tokens) : tokens,
  }),

  "GET /v1/certificates": (exchange) => listCertificates(exchange),
  "POST /v1/certificates": (exchange, { body }) => addCertificate(exchange, body.certificate),
  "POST /v1/certificates/issued": (exchange, { body }) => issueClientCertificate(exchange, body),
  "POST /v1/context": (exchange, { body }) => updateContext(exchange, body),
  "POST /v1/certificates/revocations": (exchange, { body }) => revokeCertificate(exchange, body),

  "GET /v1/users": async (exchange) => ({ users: [...(await readPolicy(exchange)).users.values()].map(userJson) }),
  async "POST /v1/users"(exchange, { body }) {
    const name = checkedName("user", body.name);
    const roles = (body.roles ?? []).map((role): RulesChange => ({ kind: "giveRole", name, role }));
    const { secret, resumed } = await hashPassword(exchange, body.password);
    await changeRules(resumed, [{ kind: "addUser", name, secret }, ...roles]);
    return afterChange(changedUser(resumed, name));
  },
  "GET /v1/users/{name}": (exchange, { name }) => showUser(exchange, name),
  /** Users may change their own password. Everything else needs the role root. */
  async "PATCH /v1/users/{name}"(exchange, { name, body: { password, grant = [], revoke = [] } }) {
    if (exchange.caller.user !== name) await authorize(exchange, "root"); // before the costly digest is computed
    const changes: RulesChange[] = [
      ...revoke.map((role): RulesChange => ({ kind: "takeRole", name, role })),
      ...grant.map((role): RulesChange => ({ kind: "giveRole", name, role })),
    ];
    const { secret, resumed } = await hashPassword(exchange, password ?? null);
    if (password !== undefined) changes.push({ kind: "setPassword", name, secret });
    if (changes.length === 0) return showUser(exchange, name);
    await changeRules(resumed, changes);
    return afterChange(changedUser(resumed, name));
  },
  async "DELETE /v1/users/{name}"(exchange, { name }) {
    await changeRules(exchange, [{ kind: "deleteUser", name }]);
    return { deleted: name };
  },

  async "GET /v1/roles"(exchange) {
    const { roles } = await readPolicy(exchange);
    return { roles: [rootRole, ...roles.keys()].map((name) => roleJson(name, roles.get(name) ?? [])) };
  },
  async "POST /v1/roles"(exchange, { body: { name: given, rights = [] } }) {
    const name = checkedName("role", given);
    await findSpaces(exchange, rights);
    const allowed = rights.map((right): RulesChange => ({ kind: "allow", name, right: grantedRightOf(right) }));
    await changeRules(exchange, [{ kind: "addRole", name }, ...allowed]);
    return afterChange(showRole(exchange, name));
  },
  "GET /v1/roles/{name}": (exchange, { name }) => showRole(exchange, name),
  async "PATCH /v1/roles/{name}"(exchange, { name, body: { grant = [], revoke = [] } }) {
    await findSpaces(exchange, grant);
    const changes: RulesChange[] = [
      ...revoke.map((range): RulesChange => ({
        kind: "forbid",
        name,
        right: rightOf({ access: "readwrite", ...range }),
      })),
      ...grant.map((right): RulesChange => ({ kind: "allow", name, right: grantedRightOf(right) })),
    ];
    if (changes.length === 0) return showRole(exchange, name);
    await changeRules(exchange, changes);
    return afterChange(showRole(exchange, name));
  },
  async "DELETE /v1/roles/{name}"(exchange, { name }) {
    await changeRules(exchange, [{ kind: "deleteRole", name }]);
    return { deleted: name };
  },
});

/** Users may read their own record. */
async function showUser(exchange: Exchange, name: string): Promise<Json<"user">> {
  const user = await readUser(exchange, name);
  if (user === null) throw notFound("user");
  return userJson(user);
}

/** The result of a permitted change. The caller is not authorized again, because the change may have ended its login. */
async function changedUser(exchange: Exchange, name: string): Promise<Json<"user">> {
  await awaitApplied(exchange);
  const user = exchange.context.access.rules.users.get(name);
  if (user === undefined) throw notFound("user");
  return userJson(user);
}

/** Users may read the permissions of their own roles. */
async function showRole(exchange: Exchange, name: string): Promise<Json<"role">> {
  const rights = await readRole(exchange, name);
  if (rights === null) throw notFound("role");
  return roleJson(name, rights);
}

/** The hashing queue has its own deadline, so the time in it does not count against the timeout of the request. */
async function hashPassword(
  exchange: Exchange,
  password: string | null,
): Promise<{ readonly secret: Uint8Array; readonly resumed: Exchange }> {
  const { clock } = exchange.context;
  const leftMs = exchange.deadline - clock.now();
  const secret = await digestOfPassword(password, exchange);
  return { secret, resumed: { ...exchange, deadline: clock.now() + leftMs } };
}

/** Rejects with NO_SPACE if a permission names an unknown space, because a mistyped name would grant nothing. */
async function findSpaces(
  { context }: Exchange,
  rights: readonly { readonly space?: string | undefined }[],
): Promise<void> {
  for (const { space } of rights) if (space !== undefined) await context.spaces.find(space);
}

function notFound(kind: "user" | "role"): ProaError {
  return new ProaError("NOT_FOUND", `Cannot show the ${kind}: there is no ${kind} of that name`, {
    hint: proa`${kind} ls`,
  });
}
