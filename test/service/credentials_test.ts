/** Which events end each kind of credential: on an open connection, on a new connection, and after forwarding. */
import { expect, test } from "bun:test";
import { createSecretKey } from "node:crypto";
import { JwtTokens } from "../../src/auth/jwt.ts";
import { digestOf, scryptHasher } from "../../src/auth/passwords.ts";
import { Rights } from "../../src/auth/rights.ts";
import { writeToken } from "../../src/auth/tokens.ts";
import { Access } from "../../src/service/access/access.ts";
import { anonymousCaller, Caller } from "../../src/service/access/caller.ts";
import { defaultServiceLimits as limits } from "../../src/service/limits.ts";
import { keyBytes, type RulesChange, supportedLevel, writeLevel } from "../../src/wire/mod.ts";
import { TestCluster } from "../store/groups/cluster.ts";
import { encoded, put, rules } from "./policy_cluster.ts";
import { basic, usersAndRoles } from "./users.ts";

const ttlMs = 60_000;
const name = "writer";
const users = await usersAndRoles();
const secret = await digestOf("a:b", { log2N: 4, r: 8, p: 1 });

function jwtWith(text: string, method = "HS256"): JwtTokens {
  const key = createSecretKey(Buffer.from(text.repeat(64)));
  return new JwtTokens({ method, signingKey: key, verifyingKey: key, ttlMs });
}

function start() {
  const cluster = new TestCluster({ nodes: 1 });
  const node = cluster.leader();
  const time = { now: 1_800_000_000_000 };
  const platform = { passwords: scryptHasher, wallTime: () => time.now };
  const access = new Access({ node, clock: cluster.clock, platform, limits, jwt: jwtWith("k") });
  const change = (...changes: RulesChange[]): void => {
    const { revision, stamp } = access.rules;
    const commands = encoded((writer) => writeLevel(writer, supportedLevel), rules(...changes));
    node.write(0, { commands, count: 2, stamp }, () => undefined);
    cluster.until(() => access.rules.revision > revision);
  };
  change(...users);
  const connect = async (credentials: object): Promise<Caller> => {
    const caller = new Caller("10.0.0.1", { authorization: null, commonName: null, ...credentials });
    await access.identify(caller);
    return caller;
  };
  const isValid = (caller: Caller): boolean => access.rightsOf(caller) instanceof Rights;
  return { node, time, access, change, connect, isValid };
}

const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

const events: Record<string, { changes?: RulesChange[]; waitMs?: number; valid: string }> = {
  "a change of another user": {
    changes: [{ kind: "setPassword", name: "reader", secret }],
    valid: "certificate password token jwt",
  },
  "a new password": { changes: [{ kind: "setPassword", name, secret }], valid: "certificate" },
  "the removal of the password": {
    changes: [{ kind: "setPassword", name, secret: new Uint8Array(0) }],
    valid: "certificate",
  },
  "the deletion of the user": { changes: [{ kind: "deleteUser", name }], valid: "" },
  "a new user of the same name": {
    changes: [
      { kind: "deleteUser", name },
      { kind: "addUser", name, secret },
    ],
    valid: "certificate",
  },
  "a new signing secret": {
    changes: [{ kind: "disable" }, { kind: "enable", secret: new Uint8Array(32) }],
    valid: "certificate password jwt",
  },
  "most of a token's lifetime": { waitMs: ttlMs - 1, valid: "certificate password token jwt" },
  "a token's lifetime": { waitMs: ttlMs, valid: "certificate password" },
  "a day": { waitMs: 86_400_000, valid: "certificate password" },
};

for (const [event, { changes, waitMs = 0, valid }] of Object.entries(events))
  test(`the valid credentials after ${event} are: ${valid || "none"}`, async () => {
    const { time, access, change, connect, isValid } = start();
    const user = access.rules.users.get(name);
    const kinds = {
      certificate: { commonName: name },
      password: basic(name),
      token: bearer(await access.tokenOf(user, ttlMs)),
      jwt: bearer(await access.tokenOf(user, ttlMs, { isForEtcd: true })),
    };
    const callers = await Promise.all(Object.values(kinds).map(connect));
    const paths = {
      open: (caller: Caller) => caller,
      reconnected: (caller: Caller) => connect(caller.credentials),
      forwarded: (caller: Caller) => access.callerOfDelegationToken(access.delegationTokenOf(caller), anonymousCaller),
      streamed: (caller: Caller) => connect(access.headersFor(caller)),
    };
    const expectValid = async (expected: string): Promise<void> => {
      for (const [path, follow] of Object.entries(paths)) {
        const verdicts = (await Promise.all(callers.map(follow))).map(isValid);
        expect([
          path,
          Object.keys(kinds)
            .filter((_, at) => verdicts[at])
            .join(" "),
        ]).toEqual([path, expected]);
      }
    };
    time.now += Math.min(waitMs, 1000); // a use must not extend these tokens
    await expectValid("certificate password token jwt");
    time.now += Math.max(waitMs - 1000, 0);
    if (changes !== undefined) change(...changes);
    await expectValid(valid);
  });

test("a token of another key or cluster is denied, also on a connection with a valid certificate", async () => {
  const { node, time, access, connect, isValid } = start();
  const { revision } = access.rules;
  const { clusterId } = node;
  const token = (key = {}) =>
    writeToken(
      { kind: "user", name, since: revision, expiresAt: time.now + 1 },
      { secret: access.rules.secret, clusterId, ...key },
    );
  const jwt = (claims = {}, signer = jwtWith("k")) => signer.sign({ name, revision, clusterId, ...claims }, time.now);
  const accepts = async (text: string | Promise<string>) =>
    isValid(await connect({ ...bearer(await text), commonName: name }));
  for (const text of [token(), jwt(), jwt({ clusterId: undefined })]) expect(await accepts(text)).toBe(true);
  const invalid = [
    ...[token({ clusterId: "restored" }), token({ secret }), token().slice(0, -4), token().replace(/\..*/, "")],
    ...[
      jwt({ clusterId: "restored" }),
      jwt({ revision: undefined }),
      jwt({}, jwtWith("x")),
      jwt({}, jwtWith("k", "HS512")),
    ],
  ];
  expect(await Promise.all(invalid.map(accepts))).toEqual(invalid.map(() => false));
  const issued = await access.tokenOf(access.rules.users.get(name), ttlMs, { isForEtcd: true });
  expect(await jwtWith("k").verify(issued, time.now)).toMatchObject({ clusterId });
});

test("the certificate of a forwarding node never identifies its client", async () => {
  const { access, connect, isValid } = start();
  expect(isValid(access.callerOfDelegationToken(null, await connect({ commonName: "root" })))).toBe(false);
  const client = { address: "10.0.0.1", isEncrypted: true, certificate: { commonName: "root" } };
  const callers = [{}, { "x-proa-hops": "1" }].map((headers) => Caller.of({ client, headers: new Headers(headers) }));
  expect(callers.map(isValid)).toEqual([true, false]);
});

test("the permissions of a connection follow its space and the policy", async () => {
  const { access, change, connect } = start();
  change({ kind: "setPassword", name, secret });
  const caller = await connect(basic(name, "a:b"));
  const mayRead = (space: string): boolean => access.rightsOf(caller, space).mayReadKey(keyBytes("app/a"));
  expect(["default", "team", "default"].map(mayRead)).toEqual([true, false, true]);
  change({ kind: "takeRole", name, role: "writing" });
  expect(mayRead("default")).toBe(false);
});

test("a user may change its own password, but nothing else in the same request", async () => {
  const { access, connect } = start();
  const caller = await connect(basic(name));
  const own: RulesChange = { kind: "setPassword", name, secret };
  expect(access.authorize(caller, "write", encoded(rules(own)))).toBeNull();
  for (const other of [
    { ...own, name: "root" },
    { kind: "giveRole", name, role: "root" },
  ] as const)
    for (const commands of [
      [rules(other)],
      [rules(own, other)],
      [rules(other, own)],
      [rules(own), rules(other)],
      [rules(own), put("x")],
    ])
      expect(access.authorize(caller, "write", encoded(...commands))?.code).toBe("FORBIDDEN");
});

test("a digest is salted, and matches only its whole password, in any Unicode form", async () => {
  const password = `${"p".repeat(100)}\u00e9a`;
  const [digest, again] = await Promise.all([1, 2].map(() => digestOf(password, { log2N: 4, r: 8, p: 1 })));
  expect(digest).not.toEqual(again);
  for (const same of [password.normalize("NFD"), password.replace("a", "\uff41")])
    expect(await scryptHasher.isPassword(same, digest)).toBe(true);
  for (const other of ["", password.slice(0, -1), password.toUpperCase(), `${password} `])
    expect(await scryptHasher.isPassword(other, digest)).toBe(false);
});
