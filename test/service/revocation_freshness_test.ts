/** Without users, log entries have no stamp. A leader must then know a revocation before it proposes a later write. */
import { expect, test } from "bun:test";
import { Caller, credentialsOf } from "../../src/service/access/caller.ts";
import { storeChange } from "../../src/service/access/certificate_records.ts";
import { ownCaller } from "../../src/service/access/access.ts";
import { withCertificateIds } from "../../src/service/access/revoked_certificates.ts";
import { writeRecordChanges } from "../../src/wire/mod.ts";
import { encoded, type Encode, PolicyCluster, put, rules, type Submitted, team } from "./policy_cluster.ts";
import { pipelineOf } from "./test_pipeline.ts";

const revocation: Encode[] = [
  (writer) => writeRecordChanges(writer, [storeChange({ serial: "0A", revokedAt: 1 })]),
  rules(),
];

/** A client whose request another node has forwarded. */
const holderOf = (serial: string) =>
  new Caller("10.0.0.1", credentialsOf({ certificate: null }, `Bearer ...${serial}-0`));

async function clusterWithoutUsers() {
  const cluster = new PolicyCluster();
  await cluster.endOf(cluster.writeAs("root", 0, rules({ kind: "disable" })));
  const pipelines = cluster.ids.map((id) => pipelineOf(cluster, id).pipeline);
  const write = (id: number, group: number, caller: Caller, commands: Encode[]): Submitted => {
    const submitted: Submitted = { end: null };
    const request = { kind: "write", consistency: "linearizable", hops: 0, timeoutMs: 5000 } as const;
    pipelines[id - 1]?.submit(
      { ...request, group, caller, count: commands.length, body: encoded(...commands) },
      (outcome) => {
        submitted.end = outcome.kind === "failed" ? (outcome.error.reason ?? outcome.error.code) : "ok";
      },
    );
    return submitted;
  };
  return { cluster, write };
}

test("a new leader that has not applied a revocation accepts no write with that certificate", async () => {
  const { cluster, write } = await clusterWithoutUsers();
  const revoking = cluster.write(cluster.node(1), encoded(revocation[0]));
  cluster.write(cluster.node(1), encoded(revocation[1]));
  const step = (): boolean => cluster.clock.runDeferred() || cluster.network.deliverOne();
  while (revoking.end === null) step();
  cluster.isolate(1);
  const writes: Submitted[] = [];
  const writeOnElection = (): void => {
    while (step()) {
      const leader = [2, 3].find((id) => cluster.node(id).view(0).role === "leader");
      if (leader === undefined || writes.length > 0) continue;
      expect(cluster.node(leader).records.size).toBe(0);
      for (const serial of ["0A", "0B"]) writes.push(write(leader, 0, holderOf(serial), [put(serial)]));
    }
  };
  while (writes.length === 0) cluster.clock.advance(10, writeOnElection);
  expect([await cluster.endOf(writes[0]), await cluster.endOf(writes[1])]).toEqual(["certificate_revoked", "ok"]);
});

test("the leader of a space accepts no write with a certificate after its revocation was acknowledged", async () => {
  const { cluster, write } = await clusterWithoutUsers();
  expect(await cluster.endOf(write(2, team, holderOf("0A"), [put("a")]))).toBe("ok");
  const transport = cluster.transports.get(2);
  const receive = transport.onMessage;
  transport.onMessage = (message) => (message.group === 0 && message.kind !== "Pulse") || receive(message);
  expect(await cluster.endOf(write(1, 0, ownCaller, revocation))).toBe("ok");
  const late = write(2, team, holderOf("0A"), [put("b")]);
  cluster.advance(50);
  transport.onMessage = receive;
  expect(await cluster.endOf(late)).toBe("certificate_revoked");
});

test("a node with a certificate of an outside CA does not hide the certificates of the hops before it", async () => {
  const { cluster, write } = await clusterWithoutUsers();
  expect(await cluster.endOf(write(1, 0, ownCaller, revocation))).toBe("ok");
  const connectionOf = (serialNumber: string) => ({
    certificate: { commonName: "host", organizations: [], alternativeNames: [], issuer: "CA", serialNumber, chain: [] },
  });
  const outcomeOver = (...serials: string[]) => {
    let credentials = credentialsOf(connectionOf(serials[0]), null);
    for (const serial of serials.slice(1))
      credentials = credentialsOf(connectionOf(serial), `Bearer ${withCertificateIds(null, credentials)}`);
    return cluster.endOf(write(1, 0, new Caller("10.0.0.1", credentials), [put("a")]));
  };
  expect(await outcomeOver("0B", "0C", "0D")).toBe("ok");
  expect(await outcomeOver("0A", "0C")).toBe("certificate_revoked");
  expect(await outcomeOver("0A", "0C", "0D")).toBe("certificate_revoked");
  expect(await outcomeOver("0B", "0A")).toBe("certificate_revoked");
});
