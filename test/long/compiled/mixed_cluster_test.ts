/** Nodes of the executable and a node that runs the sources form one cluster, and keep the same state. */
import { expect, test } from "bun:test";
import { connect } from "../../../src/connect.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { commandKinds } from "../../../src/wire/command_table.ts";
import { sourceCommand } from "../../cli/proa.ts";
import { ProcessCluster, withLogs } from "../../cluster/process_cluster.ts";
import { freePorts } from "../../helpers/free_port.ts";
import { repeatCommand } from "../../helpers/repeat_command.ts";
import { firstSeed } from "../../helpers/seeds.ts";
import { variedLoad } from "./varied_load.ts";

const [compiled, onSources, otherCompiled] = [1, 2, 3];
/** More than one load writes, so that the log shows the commands of the first load. */
const snapshotEntries = 150;
/**
 * The log of `default` shows no part of a transaction and no command of another space. An eviction needs a full memory, and
 * an erasure empties the log.
 */
const kindsNotInLog = ["query", "types", "deployment", "within", "seal", "evict", "erase"];
const spaces = ["default", "team"];

test(`a cluster that mixes the executable with the sources keeps equal hashes (${repeatCommand({ FUZZ_SEED: firstSeed })})`, async () => {
  const etcdPorts = await freePorts(3);
  // Only the test changes the leader, also on a busy machine.
  const flags = ["--snapshot-entries", `${snapshotEntries}`, "--election-timeout", "10s"];
  const cluster = await ProcessCluster.start(3, flags, {
    programs: { [onSources]: sourceCommand },
    flagsOf: (id) => ["--etcd-port", `${etcdPorts[id - 1]}`],
    allowsFaults: true,
  });
  const random = seededRandom(firstSeed);
  const clientOf = (id: number, space = "default") =>
    connect({ endpoints: [cluster.endpoint(id)], space, timeoutMs: 30_000 });

  async function lead(id: number): Promise<void> {
    for (const space of spaces) {
      await using client = clientOf(id, space);
      await client.revision(); // waits for a leader
      const { role } = await (await cluster.fetch(id, `/v1/spaces/${space}/status`)).json();
      if (role !== "leader") await client.admin.transferLeadership(id);
    }
  }

  /** Hashes could be wrong in the same way, so this also compares what each node reads from its own replica. */
  async function expectEqual(): Promise<void> {
    for (const space of spaces) {
      const read = (path: string) =>
        Promise.all(cluster.ids.map(async (id) => (await cluster.fetch(id, `/v1/spaces/${space}/${path}`)).json()));
      let hashes: string[] = [];
      await cluster.untilDone(`the nodes have applied the same entries of ${space}`, async () => {
        const statuses = await read("status");
        hashes = statuses.map((status) => status.state_hash);
        const { applied_index: index } = statuses[0];
        return statuses.every((each) => each.state_hash && each.applied_index === index && each.last_index === index);
      });
      expect(hashes).toEqual(hashes.map(() => hashes[0]));
      const [first, ...others] = await read("kv?consistency=stale");
      expect([first.more, first.kvs.length > 5]).toEqual([false, true]);
      for (const other of others) expect(other.kvs).toEqual(first.kvs);
    }
  }

  /** `leader` writes until only a snapshot lets `lagging` catch up. */
  async function sendSnapshot(leader: number, lagging: number, comeBack: () => unknown): Promise<void> {
    await using client = clientOf(leader);
    const { applied_index: reached } = await cluster.statusOf(leader);
    const installed = `/v1/events?follow=false&kinds=snapshot-installed`;
    for (let count = 0; (await cluster.statusOf(leader)).first_index <= reached + 1;)
      for (let at = 0; at < 50; at++) await client.put(`filler/${at % 5}`, `${count++}`);
    await comeBack();
    await cluster.caughtUpUnderLoad(lagging);
    await expectEqual();
    expect(await (await cluster.fetch(lagging, installed)).text()).toContain(`"leader":${leader}`);
  }

  await withLogs(cluster, async () => {
    const load = async (id: number): Promise<void> => {
      await variedLoad({ endpoint: cluster.endpoint(id), etcdPort: etcdPorts[id - 1], random });
      await expectEqual();
    };
    await cluster.ok("-q", "space", "create", "team");
    await lead(onSources);
    await load(compiled);

    await cluster.kill(otherCompiled);
    const { stdout } = await cluster.proa(["log", "show", cluster.data(otherCompiled), "--output", "jsonl"]);
    const unwritten = commandKinds.filter((kind) => !new RegExp(`"command":"${kind}[" ]`).test(stdout));
    expect(unwritten.filter((kind) => !kindsNotInLog.includes(kind))).toEqual([]);
    await sendSnapshot(onSources, otherCompiled, () => cluster.start(otherCompiled));

    await lead(compiled);
    await cluster.isolate(onSources);
    await sendSnapshot(compiled, onSources, () => cluster.heal());
    await load(onSources);
    await using client = clientOf(compiled);
    await client.admin.erase();
    await expectEqual();
  }).finally(() => cluster.stop());
});
