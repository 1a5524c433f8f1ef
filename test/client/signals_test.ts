/** Every public call and iterator of the library obeys its signal at once. All times are virtual. */
import { expect, test } from "bun:test";
import "../../src/client/backup_download.ts"; // loading it on demand would take real time
import { getOperation } from "../../src/client/keys/operations.ts";
import { type Client, connect, type KeptLease } from "../../src/connect.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";

type Options = { readonly signal: AbortSignal };
type Call = (client: Client, options: Options, kept: KeptLease) => Promise<unknown>;

const prefix = "k/";
const anything = { "~standard": { validate: (value: unknown) => ({ value }) } };
const latest = { consistency: "linearizable", revision: null } as const;

/** The name is the method, followed by the variant if it has several. */
const iterators: Record<string, (client: Client, options: Options) => AsyncGenerator<unknown, void>> = {
  "client.scan": (client, options) => client.scan({ prefix }, options),
  "client.watch from": (client, options) => client.watch({ prefix }, { ...options, from: 1 }),
  "client.watch initial": (client, options) => client.watch({ prefix }, { ...options, initial: true }),
  "client.mirror": (client, options) => client.mirror({ prefix }, options),
  "view.entries": (client, options) => client.prefix(prefix).entries(options),
  "view.follow": (client, options) => client.prefix(prefix).follow(options),
  "object.follow": (client, options) => client.prefix(prefix).object(anything).follow(options),
  "election.observe": (client, options) => client.election("e").observe(options),
};

/** The arguments of the methods of `client.admin`, before their options. */
const adminArguments: Record<string, readonly unknown[]> = {
  ...Object.fromEntries(
    "status members spaces auth users roles settings backupStatus joinTokens ca certificates"
      .split(" ")
      .map((name) => [name, []]),
  ),
  ...Object.fromEntries(
    "promote removeMember transferLeadership idOf space removeSpace user removeUser role removeRole revokeJoinToken"
      .split(" ")
      .map((name) => [name, ["name"]]),
  ),
  ...{ setVoters: [["name"]], idsOf: [["name"]], addLearner: [{ id: 9, replicate: "node-9:4001" }] },
  ...{ createSpace: [{ name: "s" }], changeSpace: ["s", {}], changeUser: ["u", {}], changeRole: ["r", {}] },
  ...{ signIn: [{ user: "u", password: "p" }], addUser: [{ name: "u", password: "p" }], addRole: [{ name: "r" }] },
  erase: [],
  scrub: [],
  ...{ setAuth: [true], raiseLevel: [1], changeSettings: [{}], compact: [undefined], saveBackup: [() => undefined] },
  ...{ createJoinToken: [{}], rotateCa: [{ replace: "all" }] },
  ...{ addCertificate: [{ certificate: "" }], revokeCertificate: [{ serial: "01" }] },
  ...{ issueCertificate: [{ user: "u", public_key: "" }], updateContext: [{}] },
};

const calls: Record<string, Call> = {
  "client.put": (client, options) => client.put("k", "v", options),
  "client.get": (client, options) => client.get("k", options),
  "client.get at": (client, options) => client.get("k", { ...options, at: "1s" }),
  "client.delete": (client, options) => client.delete("k", options),
  "client.deleteRange": (client, options) => client.deleteRange({ prefix }, options),
  "client.txn": (client, options) => client.txn({ then: [{ delete: "k" }] }, options),
  "client.apply": (client, options) => client.apply("applied/", { k: "v" }, options),
  "client.range search": (client, options) => client.range({ prefix }, { ...options, search: "k" }),
  "client.deployments": (client, options) => client.deployments("applied/", options),
  "client.rollback": (client, options) => client.rollback("applied/", options),
  "client.history": (client, options) => client.history("k", options),
  "client.history range": (client, options) => client.history({ prefix: "k" }, options),
  "client.history times": (client, options) => client.history("k", { ...options, times: true }),
  "client.range": (client, options) => client.range({ prefix }, options),
  "client.revision": (client, options) => client.revision(options),
  "client.watch": (client, options) => client.watch({ prefix }, options).next(),
  "client.waitFor": (client, options) => client.waitFor({ key: "k" }, options),
  "client.lock": (client, options) => client.lock("l", options),
  "client.tryLock": (client, options) => client.tryLock("l", options),
  "client.locks": (client, options) => client.locks(options),
  "client.oncePer": (client, options) => client.oncePer("l", 1000, () => undefined, options),
  "client.register": (client, options) => client.register("k", "v", options),
  "client.update": (client, options) => client.update("k", () => "v", options),
  "client.incr": (client, options) => client.incr("n", 1, options),
  "client.run": (client, options) => client.run(getOperation(Uint8Array.of(1), latest), options),
  "lease.grant": (client, options) => client.lease.grant({ ...options, ttlMs: 1000 }),
  "lease.renew": (client, options) => client.lease.renew(1, options),
  "lease.revoke": (client, options) => client.lease.revoke(1, options),
  "lease.timeToLive": (client, options) => client.lease.timeToLive(1, options),
  "lease.list": (client, options) => client.lease.list(options),
  "lease.keepAlive": (client, options) => client.lease.keepAlive(1, options),
  "kept.revoke": (_, options, kept) => kept.revoke(options),
  "view.get": (client, options) => client.json().get("k", options),
  "object.get": (client, options) => client.prefix(prefix).object(anything).get(options),
  "view.entry": (client, options) => client.json().entry("k", options),
  "view.put": (client, options) => client.json().put("k", 1, options),
  "view.delete": (client, options) => client.json().delete("k", options),
  "view.update": (client, options) => client.json().update("k", () => 1, options),
  "view.apply": (client, options) => client.prefix("applied/").json().apply({ k: 1 }, options),
  "view.incr": (client, options) => client.json().incr("n", 1, options),
  "election.campaign": (client, options) => client.election("e").campaign("v", options),
  "election.leader": (client, options) => client.election("e").leader(options),
};
for (const [name, iterate] of Object.entries(iterators)) calls[name] = (...args) => iterate(args[0], args[1]).next();
for (const [name, args] of Object.entries(adminArguments))
  calls[`admin.${name}`] = ({ admin }, options) => Reflect.get(admin, name).call(admin, ...args, options);

/** On Node.js, the `import()` in `saveBackup` needs a real turn even for a loaded module, and virtual time has none. */
const isNode = !("Bun" in globalThis) && !("Deno" in globalThis);
const runnable = Object.entries(calls).filter(([name]) => !isNode || name !== "admin.saveBackup");

/** Methods that are private, or that send nothing, or that take no signal. */
const others = [
  "client.election client.prefix client.json client.close client.pinned client.revisionAt client.overHttp",
  "client.httpClient admin.call admin.send admin.runFileTask view.prefix view.json view.object view.full view.entryOf kept.lost kept.ended kept.stop",
  "view.statesOf admin.changeMembers",
].flatMap((line) => line.split(" "));

async function keptLease(client: Client): Promise<KeptLease> {
  return client.lease.keepAlive((await client.lease.grant({ ttlMs: 600_000 })).id);
}

test("the table has every method of the library", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    const { lease, admin } = client;
    const [view, election, kept] = [client.json(), client.election("e"), await keptLease(client)];
    const methods = Object.entries({ client, lease, admin, view, election, kept }).flatMap(([owner, object]) =>
      Object.getOwnPropertyNames(Object.getPrototypeOf(object)).map((name) => `${owner}.${name}`),
    );
    const known = new Set([...others, ...Object.keys(calls).map((name) => name.split(" ")[0])]);
    expect(methods.filter((name) => !known.has(name) && !name.endsWith(".constructor"))).toEqual([]);
  }));

test("a call whose signal is already aborted rejects with its reason, and changes nothing", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    const [signal, kept] = [AbortSignal.abort(new Error("stop")), await keptLease(client)];
    const before = leader.node.view(0).appliedIndex;
    for (const [name, call] of runnable)
      expect([name, await rejection(call(client, { signal }, kept))]).toEqual([name, signal.reason]);
    await client.revision();
    expect(leader.node.view(0).appliedIndex).toBe(before);
  }));

for (const delayMs of [1, 3000]) {
  test(`a call that has waited ${delayMs} ms for a frozen cluster ends when its signal is aborted`, () =>
    inVirtualTime(async ({ client, cluster, world }) => {
      const [stop, kept] = [new AbortController(), await keptLease(client)];
      for (const id of cluster.ids) cluster.pause(id);
      const pending = new Set(runnable.map(([name]) => name));
      const errors = runnable.map(async ([name, call]) => {
        const error = await rejection(call(client, { signal: stop.signal }, kept));
        pending.delete(name);
        return error === stop.signal.reason || error.code === "OUTCOME_UNKNOWN" ? [] : [`${name}: ${error}`];
      });
      await world.sleep(delayMs);
      stop.abort(new Error("stop"));
      await world.sleep(1);
      expect([...pending]).toEqual([]);
      expect((await Promise.all(errors)).flat()).toEqual([]);
    }));
}

for (const state of ["cold", "warm"]) {
  test(`every call that is in flight when a ${state} client is closed names that cause`, () =>
    inVirtualTime({ nodes: 1 }, async ({ client: warm, cluster, leader, world }) => {
      const { signal } = new AbortController();
      const kept = await keptLease(warm);
      const pending = [];
      for (const [name, call] of runnable) {
        const client = name === "kept.revoke" ? warm : connect({ endpoints: [leader.endpoint] });
        if (state === "warm") await client.revision();
        pending.push({ name, call, client });
      }
      cluster.pause(leader.id);
      const errors = pending.map(async ({ name, call, client }) => {
        void world.sleep(50).then(() => client.close());
        const { code, message, tried } = await rejection(call(client, { signal }, kept));
        const cause = code === "OUTCOME_UNKNOWN" ? tried.at(-1) : code === "STOPPING" && message;
        return `${cause}`.endsWith("the client was closed") ? [] : [`${name}: ${code} ${message}`];
      });
      expect((await Promise.all(errors)).flat()).toEqual([]);
    }));
}

test("an administrative write that was sent before the client was closed names that cause", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, cluster }) => {
    const own = cluster.handlersOf(1);
    const fetch: typeof own.fetch = (request, upgrade) => {
      if (request.method === "POST") client.close();
      return own.fetch(request, upgrade);
    };
    await cluster.setHandlers(1, { ...own, fetch });
    const { code, tried } = await rejection(client.admin.addRole({ name: "r" }));
    expect([code, tried]).toEqual(["OUTCOME_UNKNOWN", ["the client was closed"]]);
  }));

test("a waiter that cannot leave its queue still ends when its signal is aborted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, cluster, world }) => {
    const [stop, queued, ended] = [new AbortController(), Promise.withResolvers(), [] as unknown[]];
    await client.lock("l");
    client.lock("l", { signal: stop.signal, onWaiting: queued.resolve }).catch((error) => ended.push(error));
    await queued.promise;
    for (const id of cluster.ids) cluster.pause(id);
    stop.abort(new Error("stop"));
    await world.sleep(501);
    expect(ended).toEqual([stop.signal.reason]);
  }));

test("an iterator that has received further items yields none after its signal is aborted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world }) => {
    const change = async (): Promise<void> => {
      await client.put(`${prefix}${await client.revision()}`, "v");
      await (await client.lock("e")).release();
    };
    for (let count = 0; count < 4; count++) await change();
    for (const [name, iterate] of Object.entries(iterators)) {
      for (const steps of [1, 2, 3]) {
        const stop = new AbortController();
        const iterator = iterate(client, { signal: stop.signal });
        for (let step = 0; step < steps; step++) {
          await iterator.next();
          for (let count = 0; count < 3; count++) await change();
        }
        await world.sleep(10);
        stop.abort(new Error("stop"));
        expect([name, await rejection(iterator.next())]).toEqual([name, stop.signal.reason]);
      }
    }
  }));

test("an iterator that waits for a change ends as soon as it is stopped", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, world }) => {
    for (const [name, iterate] of Object.entries(iterators)) {
      const iterator = iterate(client, { signal: new AbortController().signal });
      const loop = (async () => {
        while ((await iterator.next()).done !== true);
      })();
      await world.sleep(500);
      const ended = Promise.all([iterator.return(), loop]).then(() => "ended");
      expect([name, await Promise.race([ended, world.sleep(1)])]).toEqual([name, "ended"]);
    }
  }));

test("a call that waits for a function of the program ends when its signal is aborted", () =>
  inVirtualTime({ nodes: 1 }, async ({ client }) => {
    await client.put("k", "1");
    const viewOf = (validate: () => Promise<never>) =>
      client.json({ "~standard": { version: 1, vendor: "test", validate } });
    const objectOf = (validate: () => Promise<never>) => client.prefix("").object({ "~standard": { validate } });
    const waits: ((hang: () => Promise<never>, options: Options) => Promise<unknown>)[] = [
      (hang, options) => client.update("k", hang, options),
      ...(isNode ? [] : [(hang, options) => client.admin.saveBackup(hang, options)]),
      (hang, options) => viewOf(hang).get("k", options),
      (hang, options) => viewOf(hang).put("k", 1, options),
      (hang, options) => viewOf(hang).entries(options).next(),
      (hang, options) => viewOf(hang).follow(options).next(),
      (hang, options) => objectOf(hang).get(options),
      (hang, options) => objectOf(hang).follow(options).next(),
    ];
    for (const wait of waits) {
      const stop = new AbortController();
      const hang = (): Promise<never> => new Promise(() => queueMicrotask(() => stop.abort(new Error("stop"))));
      expect(await rejection(wait(hang, { signal: stop.signal }))).toBe(stop.signal.reason);
    }
  }));
