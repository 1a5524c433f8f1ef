/** `/v1/users` and `/v1/roles`: users, roles and permissions (docs/operating/users.md). */
import { z } from "zod";
import { rootRole } from "../../../auth/rules.ts";
import { utf8Text } from "../../../client/keys/key_text.ts";
import { ProaError } from "../../../lib/errors.ts";
import type { ServerResponse } from "../../../net/http/response.ts";
import { checkedName } from "../../../service/access/policy_limits.ts";
import { rangeBody, rightBody, rightOf, roleJson, userJson } from "../../../service/access/rules_json.ts";
import { changeRules, digestOfPassword, readPolicy, readRole, readUser } from "../../../service/access/users.ts";
import { authorize, awaitApplied } from "../../../service/call.ts";
import type { RulesChange } from "../../../wire/mod.ts";
import type { Exchange, Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { decodedBytes, parseQuery } from "../request/target.ts";
import { bodyOf } from "./sign_in_routes.ts";

const names = z.array(z.string()).max(100);
const password = z.string().nullable();

export const newUserBody = z.strictObject({ name: z.string(), password, roles: names.optional() });
export const userChangeBody = z.strictObject({
  password: password.optional(),
  grant: names.optional(),
  revoke: names.optional(),
});
export const newRoleBody = z.strictObject({ name: z.string(), rights: z.array(rightBody).max(100).optional() });
export const roleChangeBody = z.strictObject({
  grant: z.array(rightBody).max(100).optional(),
  revoke: z.array(rangeBody).max(100).optional(),
});

const usersPath = "/v1/users/";
const rolesPath = "/v1/roles/";

export const isUserPath = (path: string): boolean => path.startsWith(usersPath);
export const isRolePath = (path: string): boolean => path.startsWith(rolesPath);

export const getUsers: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const { users } = await readPolicy(exchange);
  return jsonResponse(exchange.context, { status: 200 }, { users: [...users.values()].map(userJson) });
};

export const postUsers: Handler = async (exchange) => {
  const example = '{"name":"ada","password":"…","roles":["app"]}; the password of a user with a certificate is null';
  const body = await bodyOf(exchange, newUserBody, { action: "add a user", example });
  const name = checkedName("user", body.name);
  const roles = (body.roles ?? []).map((role): RulesChange => ({ kind: "giveRole", name, role }));
  const { secret, resumed } = await hashPassword(exchange, body.password);
  await changeRules(resumed, [{ kind: "addUser", name, secret }, ...roles]);
  return userResponse(resumed, name);
};

/** Users may read their own record. */
export const getUser: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const name = nameIn(exchange, usersPath);
  const user = await readUser(exchange, name);
  if (user === null) throw notFound("user", name);
  return jsonResponse(exchange.context, { status: 200 }, userJson(user));
};

/** Users may change their own password. Everything else needs the role root. */
export const patchUser: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const name = nameIn(exchange, usersPath);
  const example = '{"password":"…"}, {"grant":["app"]} or {"revoke":["app"]}';
  const {
    password: word,
    grant = [],
    revoke = [],
  } = await bodyOf(exchange, userChangeBody, {
    action: "change the user",
    example,
  });
  if (exchange.caller.user !== name) await authorize(exchange, "root"); // before the costly digest is computed
  const changes: RulesChange[] = [
    ...revoke.map((role): RulesChange => ({ kind: "takeRole", name, role })),
    ...grant.map((role): RulesChange => ({ kind: "giveRole", name, role })),
  ];
  const { secret, resumed } = await hashPassword(exchange, word ?? null);
  if (word !== undefined) changes.push({ kind: "setPassword", name, secret });
  if (changes.length === 0) return getUser(exchange);
  await changeRules(resumed, changes);
  return userResponse(resumed, name);
};

/** The hashing queue has its own deadline, so the time in it does not count against the timeout of the request. */
async function hashPassword(
  exchange: Exchange,
  password: string | null,
): Promise<{ readonly secret: Uint8Array; readonly resumed: Exchange }> {
  const { clock } = exchange.context;
  const leftMs = exchange.deadline - clock.now();
  const secret = await digestOfPassword(password, exchange.caller);
  return { secret, resumed: { ...exchange, deadline: clock.now() + leftMs } };
}

export const deleteUser: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const name = nameIn(exchange, usersPath);
  await changeRules(exchange, [{ kind: "deleteUser", name }]);
  return jsonResponse(exchange.context, { status: 200 }, { deleted: name });
};

export const getRoles: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const rules = await readPolicy(exchange);
  const roles = [rootRole, ...rules.roles.keys()].map((name) => roleJson(name, rules.roles.get(name) ?? []));
  return jsonResponse(exchange.context, { status: 200 }, { roles });
};

export const postRoles: Handler = async (exchange) => {
  const example = '{"name":"app","rights":[{"access":"readwrite","prefix":"app/"}]}';
  const { name: typed, rights = [] } = await bodyOf(exchange, newRoleBody, { action: "add a role", example });
  const name = checkedName("role", typed);
  await findSpaces(exchange, rights);
  const allowed = rights.map((right): RulesChange => ({ kind: "allow", name, right: rightOf(right) }));
  await changeRules(exchange, [{ kind: "addRole", name }, ...allowed]);
  return roleResponse(exchange, name);
};

/** Users may read the permissions of their own roles. */
export const getRole: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const name = nameIn(exchange, rolesPath);

  return roleResponse(exchange, name);
};

export const patchRole: Handler = async (exchange) => {
  const name = nameIn(exchange, rolesPath);
  const example = '{"grant":[{"access":"read","prefix":"app/"}]} or {"revoke":[{"prefix":"app/"}]}';
  const { grant = [], revoke = [] } = await bodyOf(exchange, roleChangeBody, { action: "change the role", example });
  await findSpaces(exchange, grant);
  const changes: RulesChange[] = [
    ...revoke.map((range): RulesChange => {
      return { kind: "forbid", name, right: rightOf({ access: "readwrite", ...range }) };
    }),
    ...grant.map((right): RulesChange => ({ kind: "allow", name, right: rightOf(right) })),
  ];
  if (changes.length > 0) await changeRules(exchange, changes);
  return roleResponse(exchange, name);
};

export const deleteRole: Handler = async (exchange) => {
  parseQuery(exchange.target.query, []);
  const name = nameIn(exchange, rolesPath);
  await changeRules(exchange, [{ kind: "deleteRole", name }]);
  return jsonResponse(exchange.context, { status: 200 }, { deleted: name });
};

/** Rejects with NO_SPACE if a permission names an unknown space, because a mistyped name would grant nothing. */
async function findSpaces(
  { context }: Exchange,
  rights: readonly { readonly space?: string | undefined }[],
): Promise<void> {
  for (const { space } of rights) if (space !== undefined) await context.spaces.find(space);
}

/** The result of a permitted change. The caller is not authorized again, because the change may have ended its login. */
async function userResponse(exchange: Exchange, name: string): Promise<ServerResponse> {
  await awaitApplied(exchange);
  const user = exchange.context.access.rules.users.get(name);
  if (user === undefined) throw notFound("user", name);
  return jsonResponse(exchange.context, { status: 200 }, userJson(user));
}

async function roleResponse(exchange: Exchange, name: string): Promise<ServerResponse> {
  const rights = await readRole(exchange, name);
  if (rights === null) throw notFound("role", name);
  return jsonResponse(exchange.context, { status: 200 }, roleJson(name, rights));
}

function notFound(kind: "user" | "role", name: string): ProaError {
  return new ProaError("NOT_FOUND", `Cannot show ${kind} ${JSON.stringify(name)}: it does not exist`, {
    hint: `proa ${kind} ls`,
  });
}

function nameIn({ target }: Exchange, prefix: string): string {
  const name = utf8Text(decodedBytes(target.path.slice(prefix.length), "the name"));
  if (name !== null && name !== "") return name;
  throw new ProaError("INVALID_REQUEST", "Cannot read the request: the path has no user or role name");
}
