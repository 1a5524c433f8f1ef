/** Enabling or disabling authentication also affects connections that are already open. */
import { expect, test } from "bun:test";
import { assert } from "../../src/lib/assert.ts";
import { systemClock } from "../../src/runtime/system_clock.ts";
import { Access } from "../../src/service/access/access.ts";
import { Caller } from "../../src/service/access/caller.ts";
import { defaultServiceLimits } from "../../src/service/limits.ts";
import { keyBytes, writeGet } from "../../src/wire/mod.ts";
import { encoded, PolicyCluster, rules } from "./policy_cluster.ts";
import { basic, enableUsers, send } from "./users.ts";
import { systemServicePlatform } from "../../src/service/platform.ts";
import { CaTrust } from "../../src/service/access/ca_trust.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { ask, connectRpc, rpcRequest } from "./rpc_calls.ts";

const body = encoded((writer) => writeGet(writer, keyBytes("app/a")));

async function rootToken(access: Access): Promise<string> {
  const root = access.rules.users.get("root");
  assert(root !== undefined, "there is no user root");
  return `Bearer ${await access.tokenOf(root, 60_000)}`;
}

test("disabling and re-enabling authentication invalidates the token of an open connection", () =>
  withSingleNode(async (single) => {
    await enableUsers(single);
    const { url, service } = single;
    const authorization = await rootToken(service.context.access);
    using connection = connectRpc(single, { authorization });
    const read = () => ask(connection, rpcRequest("read", body, { consistency: "stale" }));
    expect((await read()).kind).toBe("done");
    for (const enabled of [false, true])
      expect((await send(url, "POST /v1/auth", { headers: basic("root"), body: { enabled } })).status).toBe(200);
    expect(await read()).toMatchObject({ kind: "refused", error: { code: "UNAUTHORIZED" } });
  }));

test("a client without a certificate loses access when users are disabled in a cluster with its own CA", async () => {
  const cluster = new PolicyCluster();
  const { clock } = cluster;
  const access = new Access({
    platform: systemServicePlatform,
    node: cluster.node(1),
    clock,
    limits: defaultServiceLimits,
    trust: new CaTrust(
      () => cluster.node(1).records,
      () => ({ ownCa: "", memberCas: null }),
      () => false,
      systemServicePlatform.cryptography,
    ),
  });
  const authorization = await rootToken(access);
  const bare = new Caller("10.0.0.1", { authorization, commonName: null, lacksCertificate: true });
  const certified = new Caller("10.0.0.1", { authorization: null, commonName: "root" });
  const query = { kind: "get", key: keyBytes("a"), revision: null } as const;
  const problems = (caller: Caller) =>
    [
      access.authorize(caller, "read", body),
      access.authorizeQuery(caller, query),
      access.authorizeNeed(caller, "user"),
    ].map((problem) => problem?.code ?? null);
  expect(problems(bare)).toEqual([null, null, null]);
  await cluster.endOf(cluster.writeAs("root", 0, rules({ kind: "disable" })));
  // A frame that claims to be forwarded is judged by its connection as well.
  for (const caller of [bare, access.callerOfDelegationToken(null, bare)])
    expect(new Set(problems(caller))).toEqual(new Set(["UNAUTHORIZED"]));
  expect(problems(certified)).toEqual([null, null, null]);
});

test("a password check that failed from overload is retried once per request of a connection", () =>
  withSingleNode(async (single) => {
    await enableUsers(single);
    let now = 0;
    const at = (time: number, callback: () => void) => systemClock.at(systemClock.now() + time - now, callback);
    const access = new Access({
      platform: systemServicePlatform,
      node: single.node,
      clock: { ...systemClock, now: () => now, at },
      limits: defaultServiceLimits,
    });
    const guess = (n: number) => access.identityOfPassword("root", `guess ${n}`, "proxy");
    for (let n = 0; n < 10; n++) await guess(n);
    const waiting = [10, 11, 12, 13, 14].map(guess);
    const caller = new Caller("proxy", { ...basic("root"), commonName: null });
    await access.identify(caller);
    now += 5000; // the guesses end
    await Promise.all(waiting);
    now += 5000; // the address may send another password
    await access.renew(caller);
    expect(access.authorizeNeed(caller, "user")?.code).toBe("OVERLOADED");
    await access.renew(caller);
    expect(access.authorizeNeed(caller, "user")).toBe(null);
    access.freshness.stop();
  }));
