/** An overloaded cluster keeps its leader and makes progress. The tests of rule L12 check which writes it rejects. */
import { expect, test } from "bun:test";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { ProcessCluster } from "../cluster/process_cluster.ts";

test("20,000 in-flight puts from four clients cause no leader change, and some are applied", async () => {
  // A machine that runs tests may stop a node for longer than an election takes; that is not what is tested here.
  const cluster = await ProcessCluster.start(3, ["--election-timeout", "5s"]);
  try {
    const leader = await cluster.leader();
    const before = await cluster.statusOf(leader);
    const line = `bench -e ${cluster.endpoints} --in-flight 5000 --duration 1s --warmup 1ms --json`;
    const ends = await Promise.all(Array.from({ length: 4 }, () => run(proaBinary(), line.split(" "))));
    for (const { stdout } of ends) expect(JSON.parse(stdout)).toHaveProperty("unknown"); // each client has reported
    const after = await cluster.statusOf(leader);
    expect(after).toMatchObject({ role: "leader", term: before.term });
    expect(after.applied_index).toBeGreaterThan(before.applied_index); // not all was refused
  } finally {
    await cluster.stop();
  }
});
