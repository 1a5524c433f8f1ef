/** Accepted losses in a cluster with its own CA, whose start and certificates depend on the log (rule P19). */
import { expect, test } from "bun:test";
import { dirname } from "node:path";
import { type EmbeddedHost, withEmbeddedHosts } from "../e2e/embedded_host.ts";
import { pki } from "../e2e/host.ts";

const data = dirname(pki);

/** Restarts the node, so that its database has all earlier writes. */
const checkpoint = (host: EmbeddedHost): Promise<void> => host.restart();

/** Stops the node, and leaves its log as a kill would have, without the writes since the last checkpoint. */
async function loseEnd(host: EmbeddedHost): Promise<void> {
  await host.ok(`cp ${data}/raft.db kept`);
  await host.kill();
  await host.ok(`mv kept ${data}/raft.db && rm -f ${data}/raft.db-wal`);
}

async function acceptLoss(host: EmbeddedHost): Promise<void> {
  await loseEnd(host);
  expect(await host.ok("proa node repair --accept-loss --yes")).toContain("votes again");
}

test.each([
  ["its last write", "", ""],
  ["its last write and its files in pki", `rm -r ${pki}`, ""],
  ["its last write, and starts with --new-ca", "", "--init --new-ca"],
])("a secure single node serves after it has lost %s", (_, damage, flags) =>
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.ok("proa put k old");
    await checkpoint(a);
    await a.ok("proa put k lost");
    await acceptLoss(a);
    if (damage !== "") await a.ok(damage);
    await a.embed(`--existing ${flags}`);
    expect(await a.ok("proa get k")).toBe("old");
  })(),
);

test(
  "a secure voter gets its lost writes from a learner whose join it has lost too",
  withEmbeddedHosts(async (a, b) => {
    await a.init();
    const token = await a.token();
    await checkpoint(a);
    await b.embed(`--join ${a.service} --token ${token} --advertise ${b.at} --learner`, "context saved");
    await a.ok("proa put k kept");
    await b.connect().get("k");
    await acceptLoss(a);
    expect(await a.refusal("--existing --init --new-ca")).toContain("more than one member");
    await a.embed("--existing");
    expect(await a.ok("proa get k")).toBe("kept");
  }),
);
