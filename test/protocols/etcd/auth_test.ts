/**
 * The cluster's users, roles and tokens over the etcd API. Tests that use `onEtcd` also pass on a real etcd: see
 * REAL_ETCD_PORT in etcd_cluster.ts.
 */
import { expect, test } from "bun:test";
import { bytes, type EtcdClient, onEtcd, text, withEtcdNode, withEtcdCluster } from "./etcd_cluster.ts";
import { is, opGet, put, range, txn } from "./kv_calls.ts";
import { createRequest, enableUsers } from "./more_calls.ts";

type Answers = Readonly<Record<string, unknown>>;

/** Of the password `hashed`. */
const bcryptHash = "$2b$04$KxqyapAhAx1VWhccLGm.XOrEH82HeR19E5B3jLBC3JAanHmA5yGi6";

/** The answer of a call that has nothing to say. */
const done = "done";

/** What a call answers, or the text of its error. */
async function ask(client: EtcdClient, method: string, request: Answers = {}): Promise<Answers | string> {
  try {
    const answer: Answers = await client.invoke(`Auth/${method}`, request);
    return Object.keys(answer).length === 1 ? done : answer;
  } catch (error) {
    return error instanceof Error ? error.message.replace("etcdserver: ", "") : String(error);
  }
}

async function signIn(client: EtcdClient, name: string, password: string): Promise<EtcdClient> {
  const answer = await ask(client, "Authenticate", { name, password });
  if (typeof answer === "string") throw new Error(answer);
  return client.withMetadata({ token: String(answer["token"]) });
}

const allow = (permType: number, key: string, end = ""): Answers => ({
  name: "app",
  perm: { permType, key: bytes(key), range_end: bytes(end) },
});

/** Runs `use` where ada has the role app, and root may do everything; both are gone after it. */
async function withUsers(
  client: EtcdClient,
  use: (users: { readonly root: EtcdClient; readonly ada: EtcdClient }) => Promise<void>,
): Promise<void> {
  for (const name of ["app", "root"]) await ask(client, "RoleAdd", { name });
  await ask(client, "RoleGrantPermission", allow(2, "app/", "app0"));
  for (const name of ["ada", "root"]) await ask(client, "UserAdd", { name, password: name });
  await ask(client, "UserGrantRole", { user: "ada", role: "app" });
  await ask(client, "UserGrantRole", { user: "root", role: "root" });
  expect(await ask(client, "AuthEnable")).toBe(done);
  const root = await signIn(client, "root", "root");
  const ada = await signIn(client, "ada", "ada");
  try {
    await use({ root, ada });
  } finally {
    expect(await ask(root, "AuthDisable")).toBe(done);
    for (const name of ["ada", "root"]) await ask(client, "UserDelete", { name });
    for (const role of ["app", "root"]) await ask(client, "RoleDelete", { role });
    root.close();
    ada.close();
  }
}

/** Runs `use` while the clock of the wall, by which tokens end, is ahead. */
async function hoursLater(hours: number, use: () => Promise<void>): Promise<void> {
  const { now } = Date;
  Date.now = () => now() + hours * 3_600_000;
  await use().finally(() => (Date.now = now));
}

test("a token with a fixed expiry creates no watch after it, but the earlier watches continue", () =>
  withEtcdNode((client, { url }) =>
    withUsers(client, async ({ ada }) => {
      const body = JSON.stringify({ user: "ada", password: "ada", ttl: "1h" });
      const { token } = await (await fetch(`${url}/v1/auth/token`, { method: "POST", body })).json();
      const expiring = await client.withMetadata({ token });
      const streams = [ada, expiring].map((user) => user.stream("Watch/Watch"));
      const watchOnBoth = (key: string): Promise<string[]> => {
        for (const stream of streams) stream.send(createRequest({ key: bytes(key) }));
        return Promise.all(streams.map(async (stream) => (await stream.next()).cancel_reason));
      };
      expect(await watchOnBoth("app/a")).toEqual(["", ""]);
      await hoursLater(2, async () => {
        expect(await watchOnBoth("app/b")).toEqual(["", expect.stringContaining("invalid auth token")]);
        const again = await signIn(client, "ada", "ada");
        await put(again, "app/a", "1");
        again.close();
        for (const stream of streams) expect((await stream.next()).events).toHaveLength(1);
      });
      expiring.close();
    }),
  ));

test("users authenticate to get a token, and their roles determine their access", () =>
  onEtcd(async (client) => {
    expect(await ask(client, "AuthEnable")).toBe("root user does not exist");
    expect(await ask(client, "AuthDisable")).toBe(done);
    expect(await ask(client, "Authenticate", { name: "root", password: "r" })).toBe("authentication is not enabled");
    await withUsers(client, async ({ root, ada }) => {
      await expect(put(client, "app/a", "1")).rejects.toThrow("etcdserver: user name is empty");
      for (const name of ["ada", "eve"])
        expect(await ask(client, "Authenticate", { name, password: "wrong" })).toBe(
          "authentication failed, invalid user ID or password",
        );
      await put(ada, "app/a", "1");
      expect((await range(ada, "app/a")).found).toBe("app/a=1");
      expect(await txn(ada, { if: [is("app/a", "1")], then: [opGet("app/a")] })).toBe("then, [app/a=1]/1");
      expect(await txn(ada, {})).toBe("then");
      await expect(put(ada, "other", "1")).rejects.toThrow("etcdserver: permission denied");
      await expect(range(ada, "a", "b")).rejects.toThrow("etcdserver: permission denied");
      await expect(txn(ada, { then: [opGet("other")] })).rejects.toThrow("etcdserver: permission denied");
      expect(await ask(root, "UserList")).toMatchObject({ users: ["ada", "root"] });

      // A watch outlasts the token that it began with.
      const watch = ada.stream("Watch/Watch");
      watch.send(createRequest({ key: bytes("app/a") }));
      expect((await watch.next()).created).toBe(true);
      await hoursLater(2, async () => {
        const again = await signIn(client, "ada", "ada");
        await put(again, "app/a", "2");
        again.close();
        expect((await watch.next()).events.map(({ kv }) => text(kv?.value))).toEqual(["2"]);
      });

      // Only root changes users and roles; others see themselves.
      expect(await ask(ada, "RoleGet", { role: "app" })).toMatchObject({ perm: [{ permType: 2 }] });
      expect(await ask(ada, "UserGet", { name: "ada" })).toMatchObject({ roles: ["app"] });
      const denied = "permission denied";
      for (const name of ["root", "eve", ""]) expect(await ask(ada, "UserGet", { name })).toBe(denied);
      expect(await ask(ada, "RoleGet", { role: "root" })).toBe(denied);
      expect(await ask(ada, "UserAdd", { name: "" })).toBe(denied);
      expect(await ask(ada, "UserChangePassword", { name: "ada", password: "new" })).toBe(denied);
      expect(await ask(ada, "AuthEnable")).toBe(denied);
      expect(await ask(ada, "AuthDisable")).toBe(denied);

      const wrong = await client.withMetadata({ token: "wrong" });
      expect(await ask(wrong, "UserList")).toBe("invalid auth token");
      const snapshot = wrong.stream("Maintenance/Snapshot");
      snapshot.send({});
      snapshot.halfClose();
      await expect(snapshot.next()).rejects.toThrow("invalid auth token");
      wrong.close();

      expect(await ask(root, "AuthEnable")).toBe(done);
      const management = "invalid auth management";
      expect(await ask(root, "UserDelete", { name: "root" })).toBe(management);
      expect(await ask(root, "UserRevokeRole", { name: "root", role: "root" })).toBe(management);
      expect(await ask(root, "RoleDelete", { role: "root" })).toBe(management);
      expect(await ask(root, "UserChangePassword", { name: "ada", password: "new" })).toBe(done);
      await expect(range(ada, "app/a")).rejects.toThrow("etcdserver: invalid auth token");
    });
  }));

test("invalid user and role changes fail with etcd's error messages", () =>
  onEtcd(async (client) => {
    const user = "user name not found";
    const role = "role name not found";
    const withoutPassword = { name: "ada", options: { no_password: true } };
    expect(await ask(client, "UserAdd", { name: "", password: "x" })).toBe("user name is empty");
    expect(await ask(client, "RoleAdd", { name: "" })).toBe("role name is empty");
    for (const method of ["UserGet", "UserDelete"] as const)
      expect(await ask(client, method, { name: "eve" })).toBe(user);
    expect(await ask(client, "UserChangePassword", { name: "eve", password: "x" })).toBe(user);
    expect(await ask(client, "UserGrantRole", { user: "eve", role: "root" })).toBe(user);
    expect(await ask(client, "UserRevokeRole", { name: "eve", role: "app" })).toBe(user);
    for (const method of ["RoleGet", "RoleDelete"] as const)
      expect(await ask(client, method, { role: "app" })).toBe(role);
    expect(await ask(client, "RoleGrantPermission", allow(0, "a"))).toBe(role);
    expect(await ask(client, "RoleRevokePermission", { role: "app", key: bytes("a") })).toBe(role);
    await ask(client, "UserAdd", withoutPassword);
    await ask(client, "RoleAdd", { name: "app" });
    expect(await ask(client, "UserAdd", withoutPassword)).toBe("user name already exists");
    expect(await ask(client, "RoleAdd", { name: "app" })).toBe("role name already exists");
    expect(await ask(client, "UserGrantRole", { user: "ada", role: "none" })).toBe(role);
    expect(await ask(client, "UserRevokeRole", { name: "ada", role: "app" })).toBe("role is not granted to the user");
    for (let times = 0; times < 2; times++)
      expect(await ask(client, "UserGrantRole", { user: "ada", role: "app" })).toBe(done);
    await ask(client, "UserDelete", { name: "ada" });
    await ask(client, "RoleDelete", { role: "app" });
  }));

test("permissions are returned as granted, including a permission on the empty key", () =>
  onEtcd(async (client) => {
    await ask(client, "RoleAdd", { name: "app" });
    const given = [
      ["", ""],
      ["\0", "\0"],
      ["a", ""],
      ["p/", "p0"],
      ["z", "\0"],
    ] as const;
    for (const [key, end] of given) await ask(client, "RoleGrantPermission", allow(0, key, end));
    await ask(client, "RoleGrantPermission", allow(1, "a"));
    const shown = async (): Promise<unknown> => {
      const answer = await client.invoke("Auth/RoleGet", { role: "app" });
      return answer.perm.map(({ permType, key, range_end }) => `${permType} ${text(key)}-${text(range_end)}`).sort();
    };
    expect(await shown()).toEqual(["0 -", "0 \0-\0", "0 p/-p0", "0 z-\0", "1 a-"].sort());
    const missing = "permission is not granted to the role";
    expect(await ask(client, "RoleRevokePermission", { role: "app", key: bytes("p/") })).toBe(missing);
    for (const [key, end] of given)
      await ask(client, "RoleRevokePermission", { role: "app", key: bytes(key), range_end: bytes(end) });
    expect(await shown()).toEqual([]);
    await ask(client, "RoleDelete", { role: "app" });
  }));

test("invalid password hashes and unknown permission types are rejected", () =>
  withEtcdNode(async (client) => {
    expect(await ask(client, "AuthStatus")).toMatchObject({ enabled: false });
    for (const hash of ["$2a", bcryptHash.replace("$04$", "$13$")])
      expect(await ask(client, "UserAdd", { name: "ada", hashedPassword: btoa(hash) })).toContain(
        "bcrypt of cost 4 to 12",
      );
    await ask(client, "RoleAdd", { name: "app" });
    expect(await ask(client, "RoleGrantPermission", { name: "app" })).toBe("permission not given");
    expect(await ask(client, "RoleGrantPermission", allow(7, "a"))).toBe("permission not given");
  }));

test("a user signs in with a hashed password, and cannot with an empty one", () =>
  withEtcdNode(
    async (client) => {
      expect(await ask(client, "UserAdd", { name: "ada", hashedPassword: btoa(bcryptHash) })).toBe(done);
      expect(await ask(client, "UserAdd", { name: "bob", password: "" })).toBe(done);
      await enableUsers(client);
      expect(Object.keys(await ask(client, "Authenticate", { name: "ada", password: "hashed" }))).toContain("token");
      expect(await ask(client, "Authenticate", { name: "bob", password: "" })).toContain("authentication failed");
    },
    {},
    { hasFastPasswords: false },
  ));

test("the role root is listed only between its addition and its deletion", () =>
  withEtcdCluster(async (client, { clients }) => {
    const lists = () => Promise.all(clients.map(async (node) => (await ask(node, "RoleList"))["roles"].join()));
    await ask(client, "RoleAdd", { name: "web" });
    expect(await lists()).toEqual(["web", "web", "web"]);
    expect(await ask(client, "RoleAdd", { name: "root" })).toBe(done);
    expect(await ask(client, "RoleAdd", { name: "root" })).toBe("role name already exists");
    expect(await lists()).toEqual(["root,web", "root,web", "root,web"]);
    await ask(client, "RoleDelete", { role: "root" });
    expect(await lists()).toEqual(["web", "web", "web"]);
  }));
