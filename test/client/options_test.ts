/** Gives every option of the library to every writing call. A call honours it, rejects it, or is listed as unaffected. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { optionTable } from "../../src/client/options.ts";
import { connect, connectFromEnv } from "../../src/connect.ts";
import { serverOf } from "../../src/sim/world/incarnation.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { commandsWith } from "../cli/in_process.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const ignore = () => undefined;
const unlessHotfix = (error) => (error.reason === "hotfix" ? null : Promise.reject(error));

/** No value of these changes what a write does to the store, unless the call takes the option. */
const harmless = {
  ...{ timeoutMs: 1000, signal: new AbortController().signal, repeatUnknown: false },
  ...{ ca: "x", cert: "x", mode: "x", clientCertificates: "x", key: "x", start: 1 },
  ...{ large: true, allowEmpty: true, allowAnyPrefix: true, allowShrink: true, force: true, consistency: "stale" },
  ...{ keysOnly: true, times: true, values: true, initial: true, previous: true, progress: true, shared: true },
  ...{ id: 77, name: "x", value: "x", command: "x", atomic: true, asDeployment: true, deployment: 1 },
  ...{ onConnectionChange: ignore, onRenewed: ignore, onWaiting: ignore },
  ...{ onChange: ignore, onInvalid: ignore, onUndoFailed: ignore, recipients: ["x"], recipient: "x" },
};
const state = { revision: 2, at: "1h", modRevision: 2, prefix: true };
const scope = {
  limit: 1,
  skip: 1,
  search: "x",
  since: "1h",
  after: 2,
  below: 2,
  from: 2,
  author: "x",
  only: "put",
};
const effective = {
  ...{ endpoints: ["127.0.0.1:9"], tls: { ca: "x" }, credentials: { token: "x" }, space: "staging" },
  ...{ dryRun: true, plan: true, ifAbsent: true, ifRevision: 1, requestId: "1-a", lease: 1, ttlMs: 5000, wait: false },
  ...{ failOnHotfix: true, holders: 2, message: "x", context: "staging", env: {} },
  ...state,
  ...scope,
};

/** A call that names its keys has no use for a selection, and only a lock waits. */
const named = [...Object.keys(scope), "wait", "holders"];
/** A call that puts no key has no use for a lease. */
const noLease = [...named, "lease", "ttlMs"];
/** A call that names no key expects no state. */
const noPut = [...noLease, ...Object.keys(state)];
const ranged = ["wait", "holders", "lease", "ttlMs"];
const wholeCluster = [...noPut, "space"];
const putOptions = ["ifAbsent", "ifRevision", "requestId", "lease", "ttlMs", "message"];
const deleteOptions = ["ifRevision", "requestId", "message"];
const applyOptions = ["dryRun", "ifRevision", "requestId", "failOnHotfix", "message"];
const locking = Object.keys(scope);

/** For each call: the call, the options that it honours, and the options that cannot affect it. */
function writesOf({ client, applied, kept, lock, registration }) {
  const { admin, lease } = client;
  const view = client.prefix("");
  const rights = [{ access: "read", prefix: "a/" }];
  const ofCluster = (call) => [call, [], wholeCluster];
  const ofMembers = (call) => [call, ["dryRun"], wholeCluster];
  const ofSpace = (call) => [call, [], noPut];
  return {
    put: [(o) => client.put("k/a", "2", o), putOptions, named],
    delete: [(o) => client.delete("k/a", o), deleteOptions, noLease],
    deleteRange: [(o) => client.deleteRange({ prefix: "k/" }, o), ["requestId", "message"], ranged],
    txn: [(o) => client.txn({ then: [{ put: "k/a", value: "2" }] }, o), ["requestId", "message"], named],
    update: [(o) => client.update("k/a", () => "2", o), ["message"], named],
    incr: [(o) => client.incr("k/a", 1, o), ["requestId"], named],
    apply: [(o) => client.apply("k/", { a: "2" }, o), applyOptions, ["wait", "holders", "author"]],
    rollback: [
      (o) => client.rollback("k/", o).catch(unlessHotfix),
      ["dryRun", "failOnHotfix", "message"],
      [...ranged, "author"],
    ],
    undo: [(o) => applied.undo(o), ["message"], [...ranged, "requestId", "author"]],
    lock: [(o) => client.lock("l", o), ["ttlMs", "holders"], locking],
    tryLock: [(o) => client.tryLock("l", o), ["ttlMs", "holders"], [...locking, "wait"]],
    oncePer: [(o) => client.oncePer("l", 60_000, ignore, o), ["ttlMs", "wait", "holders"], locking],
    register: [(o) => client.register("k/a", "2", o), ["ttlMs"], named],
    "election.campaign": [(o) => client.election("l").campaign("x", o), ["ttlMs"], locking],
    "view.put": [(o) => view.put("k/a", "2", o), putOptions, named],
    "view.delete": [(o) => view.delete("k/a", o), deleteOptions, noLease],
    "view.update": [(o) => view.update("k/a", () => "2", o), ["message"], named],
    "view.incr": [(o) => view.incr("k/a", 1, o), ["requestId"], named],
    "view.apply": [(o) => client.prefix("k/").apply({ a: "2" }, o), applyOptions, ["wait", "holders", "author"]],
    "lease.grant": [(o) => lease.grant({ ttlMs: 9000, ...o }), ["ttlMs", "requestId"], named],
    "lease.renew": [(o) => lease.renew(kept.id, o), ["requestId"], noPut],
    "lease.revoke": [(o) => lease.revoke(kept.id, o), ["requestId"], noPut],
    "lease.keepAlive": ofSpace((o) => lease.keepAlive(kept.id, o)),
    "lock.release": ofSpace((o) => lock.release(o)),
    "registration.release": ofSpace((o) => registration.release(o)),
    "kept.revoke": ofSpace((o) => kept.revoke(o)),
    "admin.addLearner": ofMembers((o) => admin.addLearner(serverOf(4), o)),
    "admin.promote": ofMembers((o) => admin.promote(4, o)),
    "admin.removeMember": ofMembers((o) => admin.removeMember(3, o)),
    "admin.setVoters": ofMembers((o) => admin.setVoters([1, 2], o)),
    "admin.transferLeadership": ofSpace((o) => admin.transferLeadership(2, o)),
    "admin.changeSettings": ofSpace((o) => admin.changeSettings({ history_revisions: 5000 }, o)),
    "admin.erase": ofSpace((o) => admin.erase(o)),
    "admin.compact": [(o) => admin.compact(undefined, o), [], ranged],
    "admin.signIn": [
      (o) => admin.signIn({ user: "u", password: "p" }, o),
      [],
      [
        ...named,
        ...Object.keys(state),
        "message",
        "lease",
        "space",
        "dryRun",
        "plan",
        "ifAbsent",
        "ifRevision",
        "requestId",
        "failOnHotfix",
      ],
    ],
    "admin.createJoinToken": [
      (o) => admin.createJoinToken({}, o),
      [],
      [...named, ...Object.keys(state), "lease", "space"],
    ],
    "admin.raiseLevel": ofCluster((o) => admin.raiseLevel(undefined, o)),
    "admin.createSpace": ofCluster((o) => admin.createSpace({ name: "s" }, o)),
    "admin.changeSpace": ofCluster((o) => admin.changeSpace("s", { quota_bytes: 0 }, o)),
    "admin.removeSpace": ofCluster((o) => admin.removeSpace("s", o)),
    "admin.setAuth": ofCluster((o) => admin.setAuth(true, o)),
    "admin.addUser": ofCluster((o) => admin.addUser({ name: "u", password: null }, o)),
    "admin.changeUser": ofCluster((o) => admin.changeUser("u", { password: null }, o)),
    "admin.removeUser": ofCluster((o) => admin.removeUser("u", o)),
    "admin.addRole": ofSpace((o) => admin.addRole({ name: "r", rights }, o)),
    "admin.changeRole": ofSpace((o) => admin.changeRole("r", { revoke: rights }, o)),
    "admin.removeRole": ofCluster((o) => admin.removeRole("r", o)),
    "admin.scrub": ofCluster((o) => admin.scrub(o)),
    "admin.revokeJoinToken": ofCluster((o) => admin.revokeJoinToken("t", o)),
    "admin.rotateCa": ofCluster((o) => admin.rotateCa({}, o)),
    "admin.addCertificate": ofCluster((o) => admin.addCertificate({ certificate: "x" }, o)),
    "admin.issueCertificate": ofCluster((o) => admin.issueCertificate({ user: "u", public_key: "x" }, o)),
    "admin.updateContext": ofCluster((o) => admin.updateContext({}, o)),
    "admin.revokeCertificate": ofCluster((o) => admin.revokeCertificate({ serial: "01" }, o)),
  };
}

/** The methods that write nothing, take no options, or are internal. */
const otherMethods = {
  "": "get history deployments range scan watch mirror waitFor locks election prefix json revision close run pinned revisionAt overHttp httpClient",
  "view.": "prefix json object get entry entries follow full statesOf entryOf",
  "lease.": "timeToLive list",
  "admin.":
    "status members idOf idsOf spaces space auth users user roles role settings backupStatus saveBackup joinTokens ca " +
    "certificates changeMembers runFileTask call send",
};

async function fixtureOf(client) {
  await client.deleteRange({});
  await client.apply("k/", { a: "0" }, { failOnHotfix: false });
  const applied = await client.apply("k/", { a: "1" });
  const kept = await client.lease.keepAlive((await client.lease.grant({ ttlMs: 60_000 })).id);
  return { client, applied, kept };
}

test("the table has every option of the library, and this file has every option and every call", () => {
  const folder = join(import.meta.dirname, "../../src/client");
  const sources = readdirSync(folder, { recursive: true }).filter((path) => path.endsWith(".ts"));
  const reference = join(import.meta.dirname, "../../docs/reference/library");
  const documented = readdirSync(reference).map((path) => readFileSync(join(reference, path), "utf8"));
  const declared = sources.flatMap((path) =>
    [...readFileSync(join(folder, path), "utf8").matchAll(/^export interface (\w+Options)\b[^{]*\{\n([^]*?)^\}/gm)]
      .filter(([, name]) => documented.some((page) => page.includes(`### ${name}\n`)))
      .flatMap(([, , body]) => [...body.matchAll(/^ {2}(?:readonly )?(\w+)\??[:(]/gm)].map(([, field]) => field)),
  );
  expect(declared.length).toBeGreaterThan(40);
  expect(declared.filter((name) => !(name in optionTable))).toEqual([]);
  expect(Object.keys({ ...harmless, ...effective }).sort()).toEqual(Object.keys(optionTable).sort());

  using client = connect();
  const writes = Object.keys(writesOf({ client }));
  const objects = { "": client, "view.": client.prefix(""), "lease.": client.lease, "admin.": client.admin };
  const unlisted = Object.entries(objects).flatMap(([path, object]) =>
    Object.getOwnPropertyNames(Object.getPrototypeOf(object))
      .filter((name) => !`constructor ${otherMethods[path]}`.split(" ").includes(name))
      .map((name) => path + name),
  );
  expect(unlisted.filter((name) => !writes.includes(name))).toEqual([]);
});

test("every write rejects each option that it does not honour, unless the option cannot affect it", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const fixture = await fixtureOf(client);
    const writes = writesOf({ ...fixture, lock: await client.lock("l"), registration: await client.register("r", "") });
    client.close(); // so a call that accepts its options fails at its first request, and a rejection precedes every request
    const isRejected = (call, options) =>
      (async () => call(options))().then(
        () => false,
        ({ code, message }) => code === "INVALID_REQUEST" && / options: unknown field /.test(message),
      );
    const neutral = { dryRun: false, plan: undefined, ifAbsent: false, requestId: undefined, space: "default" };
    const own = { traceId: "x", user: { name: "x" } };
    const wrong = [];
    for (const [name, [call, honoured, unaffected]] of Object.entries(writes)) {
      for (const [option, value] of Object.entries({ ...harmless, ...effective })) {
        const mustReject = option in effective && !honoured.includes(option) && !unaffected.includes(option);
        if ((await isRejected(call, { [option]: value })) !== mustReject) wrong.push(`${name} with ${option}`);
      }
      if (await isRejected(call, { ...neutral, ...own })) wrong.push(`${name} with neutral values`);
      for (const options of [{ dry_run: true }, { dryRun: "yes" }, { ifVersion: 1 }]) {
        const error = await (async () => call(options))().catch((error) => error);
        if (name !== "admin.signIn" && !/^Invalid \w+ options/.test(error?.message))
          wrong.push(`${name} with ${JSON.stringify(options)}`);
      }
    }
    expect(wrong).toEqual([]);
    expect(await isRejected(writes.put[0], { request: {} })).toBe(false); // no misspelling of requestId in 0.6.0
  }));

test("every write of keys and leases honours the options that it accepts", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    const changesNothing = (options) => async (call) => {
      const before = await client.revision();
      await call(options);
      return (await client.revision()) === before;
    };
    let names = 0;
    const checks = {
      dryRun: changesNothing({ dryRun: true }),
      ifAbsent: changesNothing({ ifAbsent: true }),
      ifRevision: changesNothing({ ifRevision: 1 }),
      async failOnHotfix(call) {
        await client.put("k/a", "hotfix");
        return changesNothing({ failOnHotfix: true })(call);
      },
      async lease(call, { kept }) {
        await client.delete("k/a"); // an applied key takes no lease
        await call({ lease: kept.id });
        return (await client.get("k/a")).lease === kept.id;
      },
      async ttlMs(call, _, name) {
        const ttls = async () => (await client.lease.list()).leases.map(({ ttlMs }) => ttlMs);
        const ttlMs = 70_000 + names++ * 1000;
        if (name === "oncePer") return (await client.oncePer("l", 60_000, ttls, { ttlMs })).value.includes(ttlMs);
        await client.delete("k/a");
        const held = await call({ ttlMs });
        const found = await ttls();
        await held.release?.();
        return found.includes(ttlMs);
      },
      async message(call) {
        await call({ message: `why ${++names}` });
        return (await client.history({ prefix: "k/" })).revisions[0].message === `why ${names}`;
      },
      async holders(call, _, name) {
        if (name === "oncePer") return (await rejection(call({ holders: 2 }))).message.includes("several holders");
        await using _other = await client.lock("l", { holders: 2 });
        await using held = await call({ holders: 2 });
        return held !== null;
      },
      async wait(call) {
        await using _lock = await client.lock("l");
        return (await call({ wait: false })).ran === false;
      },
      async requestId(call) {
        const options = { requestId: `${leader.node.view(0).appliedIndex}-call${names++}` };
        const first = JSON.stringify(await call(options));
        const { revision } = await client.put("k/a", "10");
        const isSame = JSON.stringify(await call(options)) === first && (await client.revision()) === revision;
        return isSame && (await rejection(client.put("other", "", options))).code === "REQUEST_REUSED";
      },
    };
    const ignored = [];
    for (const [name, [, honoured]] of Object.entries(writesOf({ client }))) {
      for (const option of name.startsWith("admin.") ? [] : honoured) {
        const fixture = await fixtureOf(client);
        if (!(await checks[option](writesOf(fixture)[name][0], fixture, name))) ignored.push(`${name} with ${option}`);
      }
    }
    expect(ignored).toEqual([]);
  }));

test("every membership change only plans with dryRun, and rejects plan", () =>
  inVirtualTime({ joiners: 1 }, async ({ client, cluster }) => {
    const writes = writesOf({ client });
    for (const name of ["addLearner", "promote", "removeMember", "setVoters"]) {
      const [call] = writes[`admin.${name}`];
      const before = await client.admin.members();
      await call({ dryRun: true });
      for (const plan of [true, "true", 1])
        await expect(call({ plan })).rejects.toThrow('unknown field "plan"; did you mean dryRun?');
      expect((await client.admin.members()).servers).toEqual(before.servers);
      if (name !== "addLearner") continue;
      await cluster.join(4);
      await client.admin.addLearner(serverOf(4));
    }
  }));

test("an undo accepts the options of its apply, and values that ask for nothing are ignored", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const options = { author: "ada", message: "" };
    await client.put("app/a", "1", { ...options, dryRun: "false" });
    await (await client.apply("app/", { a: 2 }, { ...options, failOnHotfix: false })).undo(options);
    expect(await client.get("app/a")).toMatchObject({ text: "1", version: 3 });
  }));

test("an option counts also as a getter of a class, and a method of that name does not", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    class Preview {
      get dryRun(): boolean {
        return true;
      }
    }
    class Job {
      plan(): void {}
      wait(): void {}
    }
    await client.put("a", "1", new Job());
    expect((await rejection(client.deleteRange({ prefix: "a" }, new Preview()))).message).toContain("dryRun");
    expect(await client.get("a")).not.toBeNull();
  }));

test("an option in the wrong argument is rejected", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { admin } = client;
    const dryRun = true;
    const calls = [
      () => client.txn({ then: [{ delete: "a" }], dryRun }),
      () => client.txn({ then: [{ delete: "a", dryRun }] }),
      () => client.txn({ then: [{ delete: "a" }], space: "staging" }),
      () => client.txn({ then: [{ delete: "a", space: "staging" }] }),
      () => client.txn({ then: [{ put: "a", value: "2" }], lease: 1 }),
      () => client.deleteRange({ prefix: "a", dryRun }),
      () => client.deleteRange({ prefix: "a/" }, { start: "ab" }),
      () => admin.addLearner({ id: 2, replicate: "127.0.0.1:4002", dryRun }),
      () => admin.createSpace({ name: "s", dryRun }),
      () => admin.addUser({ name: "u", password: null, dryRun }),
      () => admin.addRole({ name: "r", dryRun }),
      () => admin.changeSettings({ history_revisions: 5000, dryRun }),
    ];
    await client.put("a", "1");
    for (const call of calls) expect((await rejection(call())).message).toMatch(/dryRun|space|"lease"|"start"/);
    expect((await client.get("a"))?.text).toBe("1");
  }));

test("one object can hold the options of connect and of a call", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    await client.admin.createSpace({ name: "staging" });
    const options = { endpoints: [leader.url], space: "staging", timeoutMs: 20_000 };
    using staging = connect(options);
    await staging.apply("app/", { a: "1" }, options);
    expect([(await staging.get("app/a", options))?.text, await client.get("app/a")]).toEqual(["1", null]);
    const right = { access: "read", prefix: "a/" };
    await staging.admin.addRole({ name: "r", rights: [{ ...right, space: "staging" }] }, options);
    expect((await rejection(staging.admin.changeRole("r", { grant: [right] }, options))).message).toContain('"space"');
    for (const call of [() => client.get("app/a", options), () => staging.put("a", "1", { space: "default" })])
      expect((await rejection(call())).message).toContain('"space"; it differs from the option of connect');
  }));

test("a call rejects a field that it would have to ignore, names the remedy, and writes nothing", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { revision } = await client.put("a", "1");
    const first = (items) => items.next();
    const calls = [
      ...["0b0e4c0e-8f5d-4c57-9d1c-3f4b6a7e2a10", 17, "", "1799170000000-k3j2h1x9"].flatMap((requestId) => [
        [() => client.put("a", "2", { requestId }), "INDEX-NAME"],
        [() => client.incr("a", 1, { requestId }), "INDEX-NAME"],
        [() => client.lease.grant({ ttlMs: 5000, requestId }), "INDEX-NAME"],
      ]),
      [() => client.incr("a", 1, { request_id: "1-a" }), '"request_id"'],
      [() => client.put("a", "2", { message: 4711 }), "expected a string"],
      [() => client.update("a", () => "2", { message: {} }), "expected a string"],
      [() => client.put("a", "2", { revision }), "did you mean ifRevision?"],
      [() => client.put("a", "2", { modRevision: revision }), "did you mean ifRevision?"],
      ...[{ ifRevision: undefined }, { ifAbsent: undefined }, { ifValue: null }].flatMap((condition) =>
        [
          () => client.put("a", "2", condition),
          () => client.delete("a", condition),
          () => client.deleteRange({}, condition),
          () => client.update("a", () => "2", condition),
          () => client.apply("app/", { a: "2" }, condition),
          () => client.prefix("").put("a", "2", condition),
          () => client.txn({ then: [{ delete: "a", ...condition }] }),
        ].map((call) => [call, "the write would have no condition"]),
      ),
      [() => client.txn({ if: undefined, then: [{ delete: "a" }] }), "the write would have no condition"],
      [() => client.delete("a", { prefix: true }), "deleteRange"],
      [() => client.txn({ then: [{ put: "a", value: "2", revision }] }), '"revision"'],
      [() => client.admin.saveBackup(ignore, { recipients: ["age1"] }), "backup_recipients"],
      [() => connect({ dryRun: true }), "pass it to each call"],
      [() => connect({ ttlMs: 5000 }), "pass it to each call"],
      [() => connect({ context: "staging" }), "connectFromEnv"],
      [() => connect({ env: {} }), "connectFromEnv"],
      [() => connect({ ca: "ca.crt" }), "the option tls"],
      [() => client.watch({ key: "a" }, { revision }), "did you mean from?"],
      [() => client.watch({ key: "a" }, { author: "ada" }), '"author"'],
      [() => client.history("a", { revision }), '"revision"'],
      [() => client.incr("n", 1, { ttl: 60 }), '"ttl"'],
      [() => client.txn({ then: [{ put: "a", value: "1" }] }, { ttl: 60 }), '"ttl"'],
      [() => client.apply("n/", { a: 1 }, { ttl: 60 }), '"ttl"'],
      [() => client.range({}, { since: "1h" }), '"since"'],
      [() => client.waitFor({ key: "a" }, { after: revision }), '"after"'],
      [() => first(client.prefix("a").entries({ limit: 1 })), '"limit"'],
      [() => first(client.prefix("a").follow({ at: "1h" })), '"at"'],
    ];
    for (const [call, remedy] of calls) {
      const error = await rejection((async () => call())());
      expect(error).toMatchObject({ code: "INVALID_REQUEST", message: expect.stringContaining(remedy) });
    }
    expect(await client.revision()).toBe(revision);
    expect((await client.admin.compact(revision, { revision })).compacted_revision).toBe(revision);
  }));

test("only an empty selection deletes every key, because an empty bound may come from an unset variable", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.put("a", "1");
    for (const selection of [{ prefix: "" }, { prefix: new Uint8Array() }, { start: "" }, { start: "", end: "b" }]) {
      expect((await rejection(client.deleteRange(selection))).message).toContain("is empty");
      expect((await rejection(client.txn({ then: [{ deleteRange: selection }] }))).message).toContain("is empty");
    }
    expect((await client.deleteRange({})).deleted).toBe(1);
  }));

test("a call rejects any context other than that of its client", () =>
  inTempDirectory((home) =>
    withSingleNode(async ({ endpoint }) => {
      const env = { HOME: home };
      await commandsWith({ env })(`proa context add main --use -e ${endpoint}`);
      await commandsWith({ env })(`proa context add staging -e ${endpoint} --space staging`);
      using client = connectFromEnv({ env, timeoutMs: 30_000 });
      for (const context of ["staging", "stagging"])
        expect((await rejection(client.put("a", "1", { context }))).message).toContain('"context"; it differs');
      expect((await client.put("a", "1", { context: "main", env })).ok).toBe(true);
    }),
  ));
