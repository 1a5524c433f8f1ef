/** The largest requests for users and roles. They run on the state of `loadUsers`. */
import * as wire from "../../src/wire/mod.ts";
import type { Case, Table } from "./cases.ts";
import { one } from "./etcd_cases.ts";
import { frameOf, type MeteredNode } from "./metered_node.ts";
import { bytes, changesOfUsers, grants, keyAt, KiB, newUsers, restorePassword, sizes, times } from "./states.ts";

const password = "p".repeat(1024);
const roles = times(sizes.roles, (index) => keyAt("r", index));
const [fullRole = ""] = roles;
/** The longest list in a REST request. */
const listMax = 100;
const rights = times(listMax, (at) => ({ access: "read", key: keyAt("b".repeat(500), at) }));
const longestPermission = { key: bytes("a".repeat(8 * KiB)), range_end: bytes("b".repeat(8 * KiB)) };

const newName = (node: MeteredNode): string => keyAt("n".repeat(124), node.nextNumber());
/** A user of the state that no earlier case has changed. */
const someUser = (node: MeteredNode): string => keyAt("u", node.nextNumber());

async function newRole(node: MeteredNode, permissions = 0): Promise<string> {
  const name = keyAt("n", node.nextNumber());
  await node.load(changesOfUsers([{ kind: "addRole", name }, ...grants(name, permissions)]));
  return name;
}

/** Deletes the roles that a case added, because the state has almost the most roles. */
async function deleteNewRoles(node: MeteredNode): Promise<void> {
  const { roles: found } = (await node.admin("GET /v1/roles")) as { roles: { name: string }[] };
  for (const { name } of found) if (name.startsWith("n")) await node.admin(`DELETE /v1/roles/${name}`);
}

/** A new role that a thousand users have. */
async function popularRole(node: MeteredNode): Promise<string> {
  const role = await newRole(node);
  await node.load(changesOfUsers(times(1000, (at) => ({ kind: "giveRole", name: keyAt("u", 8000 + at), role }))));
  return role;
}

async function enable(node: MeteredNode): Promise<void> {
  await node.admin("POST /v1/auth", { enabled: true });
  await node.signIn();
}

const asRoot = (request?: Case["request"], more: Case = {}): readonly Case[] => [
  { user: "root", ...(request && { request }), ...more },
];

/** Each change is a command of its own. */
const separately = (changes: readonly wire.RulesChange[]): ReturnType<typeof frameOf> =>
  frameOf(changes.length, (writer, at) => wire.writeRules(writer, changes.slice(at, at + 1)));
const deletions = (count: number): wire.RulesChange[] =>
  times(count, (at) => ({ kind: "deleteUser", name: keyAt("u", at) }));

export const userCases: Table = {
  "frame write": [
    {
      what: "the most users in one command",
      user: "root",
      request: async (node, share) => {
        await node.load(changesOfUsers(deletions(share * sizes.users)));
        return changesOfUsers(newUsers("u", share * sizes.users));
      },
    },
    {
      // With authentication enabled, a log entry changes the policy only once.
      what: "users in separate commands",
      user: "root",
      request: async (node) => {
        await node.load(changesOfUsers([...deletions(1000), { kind: "disable" }]));
        return separately(newUsers("u", 1000));
      },
      after: enable,
    },
    {
      what: "the most permissions of a role",
      user: "root",
      request: () => changesOfUsers(grants(fullRole, sizes.permissions)),
    },
  ],
  "GET /v1/kv/{key}": [
    { what: "the first request after a change of roles", request: () => ({ name: "k" }), fails: "404" },
  ],
  "PUT /v1/kv/{key}": [{ what: "a denial", request: () => ({ name: "z" }), fails: "403" }],
  "GET /v1/auth": [{}],
  "POST /v1/auth/expiries": asRoot(() => ({
    body: { tokens: Array.from({ length: 500 }, (_, at) => ({ id: String(at).padEnd(64, "x"), expires_at: 1 })) },
  })),
  "POST /v1/auth/token": [{ request: () => ({ body: { user: "app", password } }), fails: "401" }],
  "GET /v1/users": asRoot(),
  "POST /v1/users": asRoot((node) => ({ body: { name: newName(node), password, roles: roles.slice(0, listMax) } })),
  "GET /v1/users/{name}": [{ request: () => ({ name: "app" }) }],
  "PATCH /v1/users/{name}": [
    { what: "the user's own password", request: () => ({ name: "app", body: { password } }), after: restorePassword },
    ...asRoot((node) => ({ name: someUser(node), body: { grant: roles.slice(0, listMax) } }), {
      what: "the most roles",
    }),
  ],
  "DELETE /v1/users/{name}": asRoot((node) => ({ name: someUser(node) })),
  "GET /v1/roles": asRoot(),
  "POST /v1/roles": asRoot((node) => ({ body: { name: newName(node), rights } })),
  "GET /v1/roles/{name}": asRoot(() => ({ name: fullRole })),
  "PATCH /v1/roles/{name}": asRoot(async (node) => ({
    name: await newRole(node, sizes.permissions - listMax),
    body: { grant: rights },
  })),
  "DELETE /v1/roles/{name}": asRoot(async (node) => ({ name: await popularRole(node) }), { after: deleteNewRoles }),
  "POST /v1/auth": asRoot(() => ({ body: { enabled: false } }), { after: enable }),
  "/etcdserverpb.Auth/AuthStatus": asRoot(),
  "/etcdserverpb.Auth/Authenticate": [{ request: () => one({ name: "app", password: "app" }) }],
  "/etcdserverpb.Auth/UserAdd": asRoot((node) => one({ name: newName(node), password })),
  "/etcdserverpb.Auth/UserGet": [{ request: () => one({ name: "app" }) }],
  "/etcdserverpb.Auth/UserList": asRoot(),
  "/etcdserverpb.Auth/UserDelete": asRoot((node) => one({ name: someUser(node) })),
  "/etcdserverpb.Auth/UserChangePassword": asRoot((node) => one({ name: someUser(node), password })),
  "/etcdserverpb.Auth/UserGrantRole": asRoot((node) => one({ user: someUser(node), role: fullRole })),
  "/etcdserverpb.Auth/UserRevokeRole": asRoot((node) => one({ name: "app", role: roles[100 + node.nextNumber()] })),
  "/etcdserverpb.Auth/RoleAdd": asRoot((node) => one({ name: newName(node) })),
  "/etcdserverpb.Auth/RoleGet": [{ request: () => one({ role: fullRole }) }],
  "/etcdserverpb.Auth/RoleList": asRoot(),
  "/etcdserverpb.Auth/RoleDelete": asRoot(async (node) => one({ role: await popularRole(node) })),
  "/etcdserverpb.Auth/RoleGrantPermission": asRoot(async (node) =>
    one({ name: await newRole(node, sizes.permissions - 1), perm: longestPermission }),
  ),
  "/etcdserverpb.Auth/RoleRevokePermission": asRoot((node) => {
    const key = keyAt(`a/${fullRole}/`, node.nextNumber());
    return one({ role: fullRole, key: bytes(key), range_end: bytes(`${key}0`) });
  }),
  "/etcdserverpb.Auth/AuthDisable": asRoot(undefined, { after: enable }),
  "/etcdserverpb.Auth/AuthEnable": asRoot(
    async (node) => {
      await node.admin("POST /v1/auth", { enabled: false });
      return one({});
    },
    { after: (node) => node.signIn() },
  ),
  "GET /v1/snapshot": asRoot(undefined, { what: "the most users" }),
};
