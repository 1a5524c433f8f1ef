/** Repeats of a library write under the request id of its unknown outcome. */
import { expect, test } from "bun:test";
import { connect, UnknownOutcomeError } from "../../src/connect.ts";
import { inVirtualTime, type Scene } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { until } from "../helpers/until.ts";

/** Makes the writes of `call` reach the leader's log, but commit only after their timeout. Returns their errors. */
async function unknownOutcomes({ cluster, leader, follower, other, client }: Scene, call) {
  await client.revision();
  const before = leader.node.view(0).appliedIndex;
  const options = { timeoutMs: 300 };
  // A read needs the followers too, so they are cut off only when the write arrives.
  const run = client.run.bind(client);
  client.run = (operation, limits) => {
    if (operation.kind === "write") cluster.cut([follower, other].map(({ id }) => ({ from: id, to: leader.id })));
    return run(operation, limits);
  };
  const errors = await Promise.all([call(options)].flat().map((promise) => rejection(promise)));
  client.run = run;
  cluster.heal();
  await until(() => leader.node.view(0).appliedIndex > before);
  for (const error of errors) expect(error).toBeInstanceOf(UnknownOutcomeError);
  return errors;
}

const slowElections = { electionTimeoutMs: 3000 };

test("a repeat under the id of the error reports the first result, and writes nothing", () =>
  inVirtualTime(slowElections, async (scene) => {
    const { client } = scene;
    const calls = [
      [(o) => client.put("k", "2", o), { ok: true }],
      [(o) => client.delete("k", o), { deleted: 1 }],
      [(o) => client.deleteRange({ start: "k", end: "l" }, o), { deleted: 1 }],
      [(o) => client.txn({ if: [{ key: "k", value: "1" }], then: [{ delete: "k" }] }, o), { succeeded: true }],
      [async (o) => ({ sum: await client.incr("k", 5, o) }), { sum: 6 }],
      [async (o) => ({ sum: await client.incr("k", 5n, o) }), { sum: 6n }],
    ];
    for (const [call, result] of calls) {
      await client.put("k", "1");
      const [{ requestId, hint }] = await unknownOutcomes(scene, call);
      expect(hint).toContain(requestId);
      for (const later of ["100", "no number"]) {
        const { revision } = await client.put("k", later);
        using restarted = connect({ endpoints: [scene.follower.endpoint] });
        expect(await call({ requestId })).toMatchObject(result);
        expect(await restarted.revision()).toBe(revision);
      }
    }
  }));

test("a write that shared its request, or is one step of a longer call, reports no id", () =>
  inVirtualTime(slowElections, async (scene) => {
    const { client } = scene;
    const applied = await client.apply("app/", { a: "1" });
    const calls = [
      (o) => [client.put("a", "1", o), client.put("b", "1", o)],
      (o) => client.update("a", () => "2", o),
      (o) => applied.undo(o),
    ];
    for (const call of calls)
      for (const error of await unknownOutcomes(scene, call)) expect(error.requestId).toBeUndefined();
  }));

test("writes with their own ids do not share a request", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    const id = (name) => ({ requestId: `${leader.node.view(0).appliedIndex}-${name}` });
    const [a, b, c, d] = ["a", "b", "c", "d"].map(id);
    const [, first, , second, ...sums] = await Promise.all([
      ...[client.put("x", ""), client.put("a", "", a), client.put("y", ""), client.put("b", "", b)],
      ...[client.incr("n"), client.incr("n", 1, c), client.incr("n", 1, d), client.incr("n")],
    ]);
    expect([await client.put("b", "", b), await client.put("a", "", a)]).toEqual([second, first]);
    expect([await client.incr("n", 1, c), await client.incr("n", 1, d)]).toEqual(sums.slice(1, 3));
    expect((await client.get("n"))?.text).toBe("4");
    expect((await rejection(client.incr("n", 2, c))).code).toBe("REQUEST_REUSED");
    expect((await rejection(client.incr("m", 1, c))).code).toBe("REQUEST_REUSED");
  }));

test("an id covers every attempt of an increment, and the key keeps its lease", () =>
  inVirtualTime({ nodes: 1 }, async ({ client, leader }) => {
    using rival = connect({ endpoints: [leader.endpoint] });
    const { id: lease } = await client.lease.grant({ ttlMs: 600_000 });
    await client.put("n", "0", { lease });
    const run = client.run.bind(client);
    let conflicts = 3;
    client.run = async (operation, limits) => {
      if (operation.kind === "write" && conflicts-- > 0) await rival.incr("n", 100);
      return run(operation, limits);
    };
    const options = { requestId: `${leader.node.view(0).appliedIndex}-a` };
    expect([await client.incr("n", 1, options), await client.incr("n", 1, options)]).toEqual([301, 301]);
    expect(await client.get("n")).toMatchObject({ version: 5, lease });
    await client.put("n", "no number");
    expect(await client.incr("n", 1, options)).toBe(301);

    const other = { requestId: `${leader.node.view(0).appliedIndex}-b` };
    expect((await rejection(client.incr("n", 1, other))).code).toBe("PRECONDITION_FAILED");
    await client.put("n", "7");
    expect([await client.incr("n", 1, other), await client.incr("n", 1, other)]).toEqual([8, 8]);
  }));
