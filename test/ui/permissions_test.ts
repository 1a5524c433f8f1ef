/** The Access view must name exactly the users whose requests a node allows. */
import { expect, test } from "bun:test";
import { connect } from "../../src/mod.ts";
import { accessTo } from "../../src/ui/page/access/permissions.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { keyBytes } from "../../src/lib/text/key_text.ts";

const roles = {
  prefix: [{ access: "readwrite", prefix: "app/" }],
  key: [{ access: "write", key: "app" }],
  range: [{ access: "read", start: "app/b", end: "b" }],
  open: [{ access: "write", start: "é" }],
  all: [{ access: "read", start: "" }],
  binary: [
    { access: "readwrite", prefix_b64: btoa("a\xff") },
    { access: "read", prefix_b64: btoa("\xff") },
  ],
  elsewhere: [{ access: "readwrite", start: "app", end: "apq", space: "other" }],
} as const;

const keys = [
  "a",
  "a\xff",
  "a\xff\xff",
  "app",
  "app\0",
  "app/",
  "app/a",
  "app/b",
  "app0",
  "b",
  "\xc3\xa8",
  "\xc3\xa9",
  "\xff",
];

test("the users who can read and write a key are those whose requests the node allows", () =>
  withSingleNode({ hasFastPasswords: true }, async ({ client: { admin }, endpoint }) => {
    await admin.createSpace({ name: "other" });
    for (const [name, rights] of Object.entries(roles)) await admin.addRole({ name, rights });
    const users = ["prefix", "key range", "open binary", "all elsewhere", "root", ""];
    for (const own of users)
      await admin.addUser({ name: `(${own})`, password: "pw", roles: own.split(" ").filter(Boolean) });
    const policy = { ...(await admin.users()), ...(await admin.roles()) };
    await admin.setAuth(true);
    const isAllowed = (request: Promise<unknown>): Promise<boolean> =>
      request.then(
        () => true,
        (error: { code: string }) => (error.code === "FORBIDDEN" ? false : Promise.reject(error)),
      );
    const checks = ["default", "other"].flatMap((space) =>
      policy.users.map(async ({ name: user }) => {
        const credentials = { user, password: "pw" };
        using client = connect({ endpoints: [endpoint], space, credentials, timeoutMs: 30_000 });
        for (const key of keys) {
          const { mayRead = false, mayWrite = false } =
            accessTo(policy, { key, space }).find((access) => access.user === user) ?? {};
          expect({ space, user, key, mayRead, mayWrite }).toEqual({
            ...{ space, user, key },
            mayRead: await isAllowed(client.get(keyBytes(key))),
            mayWrite: await isAllowed(client.put(keyBytes(key), "")),
          });
        }
      }),
    );
    await Promise.all(checks);
  }));
