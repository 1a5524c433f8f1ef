/** What the credentials of an old disk can do during a rotation of the CA, and what other clients keep. In virtual time. */
import { expect, test } from "bun:test";
import { apiRoutes } from "../../src/api/routes.ts";
import { writeToken } from "../../src/auth/tokens.ts";
import type { Client } from "../../src/client/client.ts";
import { RpcConnection, type RpcOutcome } from "../../src/client/rpc/connection.ts";
import { written } from "../../src/lib/bytes/byte_writer.ts";
import { asProaError, type ProaError } from "../../src/lib/errors.ts";
import type { KeyPair } from "../../src/net/tls/issue.ts";
import { memberSubject } from "../../src/net/tls/member_certificate.ts";
import { endSavedRotation } from "../../src/recovery/restored_ca.ts";
import { adoptedRecordPrefix, guardRecord, requireAuthority } from "../../src/service/join/join_records.ts";
import { Administrator } from "../../src/sim/whole/certificates/administrator.ts";
import { ManagedCluster } from "../../src/sim/whole/certificates/managed_cluster.ts";
import { materialIn, PeerConnection } from "../../src/sim/whole/certificates/node_tls.ts";
import { Revocations } from "../../src/sim/whole/certificates/revocations.ts";
import { rotationPlanOf } from "../../src/sim/whole/certificates/rotations.ts";
import type { SessionOptions } from "../../src/sim/whole/clients/session.ts";
import { drawWholePlan } from "../../src/sim/whole/plan.ts";
import { runInVirtualTime } from "../../src/sim/whole/world/virtual_time.ts";
import type { Host } from "../../src/sim/world/host.ts";
import { serverOf } from "../../src/sim/world/incarnation.ts";
import { Store } from "../../src/store/mod.ts";
import { floorLevel, supportedLevel, writeRecordChanges, writeRules } from "../../src/wire/mod.ts";
import { rejection } from "../helpers/errors.ts";

const hourMs = 3_600_000;
const limited = "certificate_limited";

/** Three voters. Node 1 leads `default`, and only node 2 hosts the space `team`. */
class Scene {
  readonly operator: Administrator;
  readonly leader: Host;
  readonly follower: Host;
  readonly other: Host;
  oldCa: KeyPair;

  constructor(readonly cluster: ManagedCluster) {
    const revocations = new Revocations(cluster);
    revocations.requested = { endsAt: 0, isForced: false };
    this.operator = new Administrator(cluster, revocations, cluster.newClient("operator").random);
    [this.leader, this.follower, this.other] = cluster.machines;
  }

  /** The administrator on the leader's host, with the certificate that the host has now. */
  get admin() {
    return this.clientOf(materialIn(this.cluster.pkiOf(this.leader), "root")).on(this.leader).admin;
  }

  clientOf(pair: Partial<KeyPair>, options: Partial<SessionOptions> = {}) {
    const { cluster } = this;
    const material = { cert: pair.cert, key: pair.key, rejectUnauthorized: false };
    const session = cluster.newSession(`client ${cluster.clients.length}`, () => material, options);
    const on = (host: Host, space = "default") => cluster.connect(session, host, space);
    return { session, on };
  }

  forge(commonName = "root"): KeyPair {
    return this.cluster.cryptography.issue(this.oldCa.key, "client", { commonName });
  }

  /** A certificate of root that does not expire, for the key of another certificate. */
  async forgeRootFor({ key }: KeyPair): Promise<KeyPair> {
    const { cryptography } = this.cluster;
    const validity = { from: new Date(0), until: new Date(2 ** 42) };
    const request = { kind: "client", subject: { commonName: "root" }, validity } as const;
    return { key, cert: await cryptography.signPublicKey(this.oldCa, cryptography.publicKeyOf(key), request) };
  }

  forgeNode(id: number): KeyPair {
    const { cryptography, clusterId } = this.cluster;
    return cryptography.issue(this.oldCa.key, "node", memberSubject({ id, clusterId }, [`n${id}`]));
  }

  async issue(user = "root", terms = {}): Promise<KeyPair> {
    const { cryptography } = this.cluster;
    const key = cryptography.newPrivateKey();
    const { certificate } = await this.admin.issueCertificate({
      user,
      public_key: cryptography.publicKeyOf(key),
      ...terms,
    });
    return { key, cert: certificate };
  }

  /** A token from the secret that the disks have now. */
  forgeToken(kind: "user" | "node"): string {
    const { secret, users } = this.leader.node.rules(0);
    const claims = { kind, name: "root", since: users.get("root").since, expiresAt: 2 ** 42 };
    return writeToken(claims, { secret, clusterId: this.cluster.clusterId });
  }

  rotate(terms: object = { overlap_ms: hourMs }, admin = this.admin) {
    return admin.rotateCa({ replace: this.cluster.cryptography.fingerprintOf(this.oldCa.cert), ...terms });
  }

  async startRotation(): Promise<void> {
    await this.rotate();
    await this.operator.awaitStatus("adopt the CA", (status) => status.waiting_for.length === 0);
  }

  async awaitEnd(): Promise<void> {
    await this.operator.awaitStatus("end the CA", (status) => status.previous === null && !status.waiting_for.length);
  }

  async readWhileCutOff(host: Host, client: Client): Promise<string> {
    const reconnect = this.cluster.network.cuts.add(this.cluster.ids.map((from) => ({ from, to: host.id })));
    return outcomeOf(client.get("key", { consistency: "stale" })).finally(reconnect);
  }

  /** Opens `/rpc`, and returns a function that sends encoded commands, as no client library would. */
  framesOf(pair: KeyPair, host: Host): (body: Uint8Array, more?: object) => Promise<string> {
    const { platform } = this.clientOf(pair).session.machine;
    const endpoint = serverOf(host.id).service;
    const connection = new RpcConnection({ endpoint, timers: platform.clock, platform, connectTimeoutMs: 1000 });
    const head = { kind: "write", consistency: "linearizable", group: 0, count: 1, hops: 0, timeoutMs: 3000 } as const;
    return async (body, more = {}) => {
      const outcome = await new Promise<RpcOutcome>((done) => connection.request({ ...head, body, ...more }, done));
      return outcome.kind === "refused" ? (outcome.error.reason ?? outcome.error.code) : outcome.kind;
    };
  }
}

async function withCluster({ hasUsers = true, level = supportedLevel }, body: (scene: Scene) => Promise<void>) {
  const plan = rotationPlanOf(drawWholePlan(2, { nodes: 3, faults: [] }));
  const cluster = new ManagedCluster({ ...plan, delayMs: 2, writeMs: 1, turnMs: 0 }, null);
  Object.assign(cluster, { foundingLevel: level, certLifetime: 1000 * hourMs });
  await runInVirtualTime(cluster, async () => {
    const scene = new Scene(cluster);
    const { operator, leader, follower, other } = scene;
    await operator.initialize();
    const { token } = await operator.createJoinToken();
    for (const host of [follower, other]) await operator.insist("join", () => operator.join(host, token));
    await cluster.until(() => cluster.membership.voters.length === 3);
    scene.oldCa = requireAuthority(leader.node.records);
    await scene.admin.createSpace({ name: "team", voters: [follower.id] });
    await scene.admin.changeUser("root", { password: "root" });
    if (!hasUsers) await scene.admin.setAuth(false);
    await body(scene);
  });
  for (const dispose of cluster.sockets.disposals) dispose();
  if (cluster.failure !== null) throw cluster.failure.error;
}

const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "served",
    (error: ProaError) => error.reason ?? error.code,
  );

const newRecord = written(writeRecordChanges, [{ name: "door", value: "open" }]);
const newRole = written(writeRules, [{ kind: "addRole", name: "door" }]);

/** Also runs the test with users. The title is spelled out for the mutants, which select one test by it. */
function testBothModes(title: `without users, ${string}`, body: (scene: Scene) => Promise<void>): void {
  test(title, () => withCluster({ hasUsers: false }, body));
  test(title.replace("without", "with"), () => withCluster({}, body));
}

testBothModes(
  "without users, a forged certificate and the old key of a host keep their keys, and lose every route of root",
  async (scene) => {
    const { cluster, leader, follower, other } = scene;
    const pairs = [scene.forge(), materialIn(cluster.pkiOf(other), "root")];
    const clients = pairs.map((pair) => scene.clientOf(pair));
    const frames = pairs.flatMap((pair) => [leader, follower].map((host) => scene.framesOf(pair, host)));
    for (const send of frames) expect(await send(newRecord)).toBe("done");
    for (const { session } of clients) await session.etcd(follower, "Auth/UserList", {});
    await scene.startRotation();

    const ofRoot = Object.entries(apiRoutes).filter(
      ([name, { needs }]) => needs === "root" && !/faults|demo/.test(name),
    );
    expect(ofRoot.length).toBeGreaterThan(25);
    for (const [at, { session, on }] of clients.entries()) {
      const host = at === 0 ? follower : leader;
      for (const [name] of ofRoot) {
        const [method, path] = name.replaceAll(/\{\w+\}/g, "team").split(" ");
        const request = { method, path, ...(method !== "GET" && { body: "{}" }) };
        expect([name, await outcomeOf(session.http(host, request))]).toEqual([name, limited]);
      }
      const etcdCalls = {
        "Auth/UserAdd": { name: "door", password: "open" },
        "Auth/UserChangePassword": { name: "root", password: "open" },
        "Auth/AuthDisable": {},
        "Cluster/MemberRemove": { ID: other.id },
        "Maintenance/Snapshot": {},
        "Maintenance/MoveLeader": { targetID: other.id },
        "KV/Compact": { revision: 1 },
      };
      for (const [method, request] of Object.entries(etcdCalls))
        expect([method, (await rejection(session.etcd(follower, method, request))).message]).toEqual([
          method,
          expect.stringContaining("the CA is being rotated"),
        ]);
      expect(await outcomeOf(on(host).admin.changeUser("root", { password: "open" }))).toBe(limited);
      expect(await outcomeOf(on(other, "team").admin.changeSettings({ history_revisions: 5 }))).toBe(limited);
      for (const space of ["default", "team"]) await on(other, space).put("key", "value");
      await session.etcd(follower, "KV/Put", { key: Buffer.from("key") });
      expect((await on(host).admin.ca()).previous).not.toBeNull();
    }
    for (const send of frames) expect([await send(newRecord), await send(newRole)]).toEqual([limited, limited]);
  },
);

testBothModes(
  "without users, recorded and new certificates administer the cluster through any node, also at the start and the end",
  async (scene) => {
    const { cluster, other } = scene;
    const recorded = await scene.issue();
    const administer = async (pair: KeyPair, name: string): Promise<void> => {
      const { on } = scene.clientOf(pair);
      await on(other).admin.addRole({ name });
      await on(other).admin.scrub();
      await on(other, "team").admin.changeSettings({ history_revisions: 500 });
    };
    await administer(recorded, "before");
    await scene.rotate();
    await administer(recorded, "start");
    const issued = await scene.operator.insist("issue", () => scene.issue());
    await scene.startRotation();
    await administer(issued, "overlap");
    await scene.rotate({ overlap_ms: 0 });
    await cluster.until(() => scene.leader.node.records.get(guardRecord) === null);
    await administer(issued, "end");
  },
);

testBothModes(
  "without users, a node that has missed the start forwards no administrative request of a forged certificate",
  async (scene) => {
    const { cluster, leader, other } = scene;
    const [forged, recorded] = [scene.forge(), await scene.issue()];
    const senders = [forged, scene.forgeNode(leader.id), recorded].map((pair) => scene.framesOf(pair, other));
    cluster.stateOf(other).laggingGroup = 0;
    await scene.rotate();
    const { admin } = scene.clientOf(forged).on(other, "team");
    const attempts = [
      ...senders.slice(0, 2).map((send) => send(newRecord)),
      outcomeOf(admin.transferLeadership(scene.follower.id)),
      outcomeOf(admin.changeSettings({ history_revisions: 5 })),
    ];
    for (const outcome of await Promise.all(attempts)) expect(["done", "served"]).not.toContain(outcome);
    expect(other.node.records.get(guardRecord)).toBeNull();
    const control = senders[2](newRole);
    await cluster.sleep(100);
    cluster.stateOf(other).laggingGroup = undefined;
    expect(await control).toBe("done");
    expect(leader.node.records.get("door")).toBeNull();
  },
);

testBothModes(
  "without users, a node certificate of the old CA administers nothing, even while a member is down",
  async (scene) => {
    const { cluster, leader, follower, other } = scene;
    const token = scene.forgeToken("node");
    const pairs = [materialIn(cluster.pkiOf(other), "node"), scene.forgeNode(9)];
    cluster.switchedOff.add(other);
    cluster.kill(other);
    const senders = pairs.map((pair) => scene.framesOf(pair, leader));
    for (const send of senders) expect(await send(newRecord, { hops: 1, proof: token })).toBe("done");
    await scene.rotate();
    for (const send of senders)
      for (const proof of [token, `${token}...guess`, "....", undefined])
        expect(await send(newRole, { hops: 1, proof })).toBe("UNAUTHORIZED");
    const { session } = scene.clientOf(pairs[0], { token });
    const post = (body: object) =>
      outcomeOf(session.http(leader, { method: "POST", path: "/v1/members", body: JSON.stringify(body) }));
    expect(await outcomeOf(session.http(leader, { method: "GET", path: "/v1/snapshot" }))).toBe("UNAUTHORIZED");
    expect(await post({ remove: follower.id })).toBe("UNAUTHORIZED");
    expect(await post({ move: serverOf(follower.id) })).toBe("UNAUTHORIZED");
    // The member that is down may return at another address, and can neither sign a token nor vouch.
    expect(await post({ move: { id: other.id, replicate: "n8:1", service: "n8:2" } })).toBe("MEMBERSHIP_REFUSED");

    const isPeer = (id: number): boolean => {
      const connection = new PeerConnection();
      cluster.tlsOf(leader.id).acceptPeer(scene.forgeNode(id), id, connection);
      return !connection.isClosed;
    };
    await scene.operator.awaitStatus("get new certificates", (status) => status.waiting_for.length === 1);
    expect([follower.id, 9, other.id].map(isPeer)).toEqual([false, false, true]);
  },
);

testBothModes(
  "without users, calls and watches of a certificate continue through the start and the end",
  async (scene) => {
    const { cluster, other } = scene;
    let pair = await scene.issue();
    const session = cluster.newSession("program", () => ({ ...pair, rejectUnauthorized: false }), {
      timeoutMs: 5000,
    });
    const clients = ["default", "team"].map((space) => cluster.connect(session, other, space));
    const abort = new AbortController();
    let isRunning = true;
    const runs = clients.map(async (client) => {
      const { revision } = await client.put("key", "0");
      const seen: number[] = [];
      const watching = (async () => {
        for await (const event of client.watch({ key: "key", from: revision + 1, signal: abort.signal }))
          seen.push(event.revision);
      })().catch(asProaError);
      const put: number[] = [];
      for (; isRunning; await cluster.sleep(20)) put.push((await client.put("key", "1")).revision);
      await Promise.race([watching, cluster.until(() => seen.length === put.length)]);
      expect(seen).toEqual(put);
    });
    await cluster.sleep(100);
    await scene.startRotation();
    pair = await scene.issue();
    await scene.rotate({ overlap_ms: 0 });
    await scene.awaitEnd();
    isRunning = false;
    await Promise.all(runs);
    abort.abort();
  },
);

test("the start of a rotation ends the tokens, and later tokens need no leader and outlast the end", () =>
  withCluster({}, async (scene) => {
    const { leader, other } = scene;
    const old = scene.clientOf({}, { token: scene.forgeToken("user") });
    await old.on(other).put("key", "value");
    await scene.startRotation();
    expect(await outcomeOf(old.on(other).get("key"))).toBe("UNAUTHORIZED");
    expect(await outcomeOf(old.on(leader).admin.createJoinToken())).toBe("UNAUTHORIZED");

    const { token } = await scene.admin.signIn({ user: "root", password: "root" });
    const { on } = scene.clientOf({}, { token });
    expect(await scene.readWhileCutOff(other, on(other))).toBe("served");
    await scene.rotate({ overlap_ms: 0 });
    await scene.awaitEnd();
    await on(other).admin.createJoinToken();
  }));

test("a password or a recorded key lifts the limit, and a limited certificate changes no password", () =>
  withCluster({}, async (scene) => {
    const { other } = scene;
    await scene.admin.addUser({ name: "ada", password: "old" });
    const [root, recorded] = [await scene.issue(), await scene.issue("ada")];
    await scene.startRotation();
    const { session } = scene.clientOf(scene.forge(), { user: "root" });
    session.identity = { user: "root", password: "root" };
    await session.http(other, { method: "POST", path: "/v1/join/tokens", body: "{}" });

    const change = (pair: KeyPair) =>
      outcomeOf(scene.clientOf(pair).on(other).admin.changeUser("ada", { password: "new" }));
    expect([await change(scene.forge("ada")), await change(root)]).toEqual(["FORBIDDEN", "served"]);
    // The record of a key vouches only for its own user.
    expect(await change(await scene.forgeRootFor(recorded))).toBe(limited);
  }));

test("a token lifts no limit while users are disabled", () =>
  withCluster({ hasUsers: false }, async (scene) => {
    await scene.startRotation();
    const { admin } = scene.clientOf(scene.forge(), { token: "any.token" }).on(scene.other);
    expect(await outcomeOf(admin.createJoinToken())).toBe(limited);
  }));

test("a recorded key is limited once its record has expired", () =>
  withCluster({}, async (scene) => {
    const pair = await scene.forgeRootFor(await scene.issue("root", { lifetime_ms: 5000 }));
    const send = scene.framesOf(pair, scene.leader);
    await scene.startRotation();
    await scene.cluster.sleep(1000); // the hosts list their new certificates, and the records then stay the same
    expect(await send(newRole)).toBe("done");
    await scene.cluster.sleep(5000);
    expect(await send(newRecord)).toBe(limited);
  }));

test("the key that has started a plain rotation can only end it earlier", () =>
  withCluster({}, (scene) => checkStarter(scene, {})));

test("the key that has started an overlap can only shorten it", () =>
  withCluster({}, (scene) => checkStarter(scene, { overlap_ms: hourMs })));

async function checkStarter(scene: Scene, terms: object): Promise<void> {
  const [starter, forger] = [scene.forge(), scene.forge()].map((pair) => scene.clientOf(pair).on(scene.other).admin);
  await scene.issue(); // holds up the old CA
  await scene.admin.changeUser("root", { password: null }); // a password requires an overlap
  const { previous } = await scene.rotate(terms, starter);
  await scene.cluster.sleep(1000);
  expect((await scene.rotate(terms, starter)).previous).toEqual(previous);
  expect(await outcomeOf(scene.rotate({ overlap_ms: 0 }, forger))).toBe(limited);
  expect(await outcomeOf(scene.rotate({ overlap_ms: 0, force: true }, starter))).toBe(limited);
  const shorter = scene.rotate({ overlap_ms: hourMs / 2 }, starter);
  if (previous.awaits_clients) expect(await outcomeOf(shorter)).toBe(limited); // the clients may renew before that
  else expect(Date.parse((await shorter).previous.ends_at)).toBeLessThan(Date.parse(previous.ends_at));
  expect(await outcomeOf(scene.rotate({ overlap_ms: 2 * hourMs }, starter))).toBe(limited);
  expect((await starter.certificates()).certificates).not.toEqual([]);
  await scene.rotate({ overlap_ms: 0 }, starter);
  await scene.awaitEnd();
}

test("a rotation below level 10 limits nothing and ends the tokens at its end", () =>
  withCluster({ level: floorLevel }, async (scene) => {
    const token = scene.clientOf({}, { token: scene.forgeToken("user") }).on(scene.other);
    await scene.startRotation();
    for (const { admin } of [token, scene.clientOf(scene.forge()).on(scene.other)]) await admin.createJoinToken();
    expect(await scene.readWhileCutOff(scene.other, token)).not.toBe("served");
    await scene.rotate({ overlap_ms: 0 });
    await scene.awaitEnd();
    expect(await outcomeOf(token.admin.createJoinToken())).toBe("UNAUTHORIZED");
  }));

test("an upgrade guards the rotation that is in progress", () =>
  withCluster({ level: floorLevel }, async (scene) => {
    const clients = [scene.clientOf({}, { token: scene.forgeToken("user") }), scene.clientOf(scene.forge())];
    await scene.startRotation();
    await scene.admin.raiseLevel();
    const outcomes = clients.map(({ on }) => outcomeOf(on(scene.other).admin.createJoinToken()));
    expect(await Promise.all(outcomes)).toEqual(["UNAUTHORIZED", limited]);
  }));

test("a restore ends the guard with the saved rotation", () =>
  withCluster({}, async (scene) => {
    await scene.startRotation();
    const store = new Store();
    store.amend({ records: scene.leader.node.records.list("join/").map(({ name, value }) => ({ name, value })) });
    expect([endSavedRotation(store), store.records.get(guardRecord)]).toEqual([true, null]);
  }));

test("a node answers the start of a rotation before it takes a step that could close that connection", () =>
  withCluster({}, async (scene) => {
    const adoption = () => scene.leader.node.records.list(`${adoptedRecordPrefix}${scene.leader.id}`);
    await scene.rotate({ overlap_ms: 0 });
    expect(adoption()).toEqual([]);
    await scene.awaitEnd();
    expect(adoption()).not.toEqual([]);
  }));
