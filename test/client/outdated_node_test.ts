/** Clients reject a node that is older than the previous release, and name its version. */
import { expect, test } from "bun:test";
import { connect } from "../../src/connect.ts";
import { floorLevel } from "../../src/wire/level.ts";
import { proa } from "../cli/in_process.ts";
import { report } from "../cli/reports.ts";
import { withStub } from "../cli/stub_node.ts";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { foreignNode, ok, type Reaction, readyNode, refusal, withServers } from "./foreign_server.ts";

const tooOld = "Cannot use node 1: it runs proa 0.1.0, which is too old for this client";

/** A node without the lineage in its headers, which supports the feature level `known`. */
function nodeAt(known: number, reaction: Reaction = ok({ users: [] })) {
  const status = report(
    { id: 1, role: "leader", term: 3, leader: 1 },
    { level: { known, agreed: known }, members: { voters: [1], outgoing: [], learners: [] }, servers: [] },
  );
  return foreignNode(({ path }) => ({
    ...(path === "/api/status" ? ok(status) : path === "/readyz" ? ok({ ok: true }) : reaction),
    headers: { "X-Proa-Lineage": "" },
  }));
}

test("an outdated node gets no administrative write, and its responses are not used", () =>
  withStub(nodeAt(floorLevel - 1), async (run, { requests }) => {
    for (const line of ["role rm r --yes", "user ls"])
      expect(await run(line)).toMatchObject({ status: 3, stdout: "", stderr: expect.stringContaining(tooOld) });
    expect(requests.filter((request) => !request.startsWith("GET "))).toEqual([]);
  }));

test("a rejected parameter is explained by the version only if the node is outdated", async () => {
  const unknown = refusal(400, { code: "INVALID_REQUEST", exit: 2, message: "unknown query parameter" });
  await withStub(nodeAt(floorLevel - 1, unknown), async (run) =>
    expect((await run("kv put a 1 --message why")).stderr).toContain(tooOld),
  );
  await withStub(nodeAt(floorLevel, unknown), async (run) =>
    expect((await run("kv put a 1 --message why")).stderr).toContain("unknown query parameter"),
  );
});

test("a current node serves in place of an outdated node, without a request for its status", () =>
  withServers([nodeAt(floorLevel - 1), readyNode(() => ok({ users: [] }))], async (outdated, current) => {
    expect((await proa(["user", "ls", "-e", `${outdated.endpoint},${current.endpoint}`])).status).toBe(0);
    expect(current.requests).not.toContain("GET /api/status");
  }));

test("the library does not connect to an outdated node", () =>
  inVirtualTime({ nodes: 1 }, async ({ cluster, world, leader }) => {
    cluster.kill(leader.id);
    world.stateOf(leader).build = "older";
    cluster.start(leader.id);
    await cluster.agreedLeader();
    using client = connect({ endpoints: [leader.endpoint] });
    expect(await rejection(client.put("k", "v"))).toMatchObject({
      code: "UPGRADE_NEEDED",
      applied: "no",
      message: expect.stringContaining("too old for this client"),
    });
  }));

test("the doctor names an outdated node, and reads only its status", () =>
  withStub(nodeAt(floorLevel - 1), async (run, { requests }) => {
    const { status, stdout } = await run("doctor");
    expect([status, stdout]).toEqual([7, expect.stringContaining("proa 0.1.0 on node 1 is too old")]);
    expect(requests.filter((request) => request.includes("/v1/"))).toEqual([]);
  }));

test("a backup without an appended digest is rejected before its first byte is written", () =>
  withServers([readyNode(() => ({ status: 200, body: "backup" }))], async ({ endpoint }) => {
    await using client = connect({ endpoints: [endpoint] });
    const chunks = [];
    const error = await rejection(client.admin.saveBackup((chunk) => void chunks.push(chunk)));
    expect([error.code, chunks]).toEqual(["UPGRADE_NEEDED", []]);
  }));
