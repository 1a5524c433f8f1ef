/** Experiments about log replication: §5.3 and §5.4 of the paper. */
import { electionEvents, replicationEvents, type Experiment, startThreeNodes } from "./experiment.ts";
import { InconclusiveError, type Lab } from "./lab.ts";
import { asProaError } from "../../../src/lib/errors.ts";

export const replicate: Experiment = {
  name: "replicate",
  title: "A put is replicated, committed and applied",
  question: "After which of these events can the put be acknowledged to the client?",
  eventKinds: replicationEvents,
  prepare: startThreeNodes,
  run: async (lab) => {
    const { client } = lab;
    await lab.step("put colour blue", () => client.put("colour", "blue"));
    const commit = await lab.event("committed", ({ facts }) => facts.storedBy.length > 0, "no entry was committed");
    const { last, storedBy } = commit.facts;
    await lab.until(() => {
      const nodes = new Set(lab.all("applied", ({ facts }) => facts.last >= last).map(({ node }) => node));
      return nodes.size === 3 ? nodes : null;
    }, "not all nodes applied the entry");
    return `entry ${last} was committed with ${storedBy.length} of 3 nodes, and all three applied it`;
  },
};

export const sameAnswer: Experiment = {
  name: "same-answer",
  title: "All three nodes return the same value",
  question: "A follower may lag. How can it serve a read without returning stale data? (§8, thesis §6.4)",
  eventKinds: replicationEvents,
  prepare: startThreeNodes,
  run: async (lab) => {
    const value = `at ${new Date().toISOString()}`;
    await lab.step(`put time "${value}"`, () => lab.client.put("time", value));
    const values = await lab.step("get time from each node", () =>
      Promise.all(lab.cluster.ids.map((id) => lab.get(id, "time"))),
    );
    const mismatch = values.findIndex((result) => result !== value);
    lab.check(mismatch === -1, `node ${mismatch + 1} answered "${values[mismatch] ?? ""}"`);
    return `nodes 1, 2 and 3 answered "${value}"`;
  },
};

const missedPuts = 5;

export const catchUp: Experiment = {
  name: "catch-up",
  title: "A restarted node catches up in one message",
  question: "How does the leader know where to begin, and what if the two logs differed there? (§5.3)",
  eventKinds: ["started", "leader-followed", "peer-back", ...replicationEvents],
  prepare: startThreeNodes,
  run: async (lab) => {
    const leader = await lab.leader();
    const follower = lab.cluster.ids.find((id) => id !== leader) ?? 0;
    const name = `node ${follower}`;
    lab.expectOneLeader();
    await lab.step(`kill ${name}, a follower`, () => lab.cluster.kill([follower]));
    const { client } = lab;
    await lab.step(`put ${missedPuts} keys, one after another`, async () => {
      for (let at = 1; at <= missedPuts; at++) await client.put(`missed/${at}`, "1");
    });
    const last = Math.max(...lab.all("committed").map(({ facts }) => facts.last));
    await lab.step(`start ${name}`, () => lab.cluster.start([follower]));
    const restarted = await lab.event("started", ({ node }) => node === follower, `${name} did not start`);
    const first = restarted.facts.lastIndex + 1;
    const all = await lab.event(
      "entries-sent",
      ({ facts }) => facts.to === follower && facts.first <= first && facts.last >= last,
      `no message had all entries from ${first} to ${last}`,
    );
    await lab.event(
      "entries-stored",
      ({ node, facts }) => node === follower && facts.last >= last,
      `${name} did not store them`,
    );
    return `${name} had entries up to ${restarted.facts.lastIndex}, and one message brought ${all.facts.first} to ${all.facts.last}`;
  },
};

export const cutOffLeader: Experiment = {
  name: "cut-off-leader",
  title: "A leader that is cut off cannot commit, and its entry is replaced",
  question: "The client is told that the outcome is unknown. Why would both yes and no be wrong?",
  eventKinds: [...electionEvents, "faults-set", "peer-lost", ...replicationEvents],
  prepare: startThreeNodes,
  run: async (lab) => {
    const old = await lab.leader();
    const name = `node ${old}`;
    await lab.step(`cut ${name}, the leader, off from the others`, () => lab.isolate(old));
    const failure = await lab.step(`put lonely yes, at ${name}`, () =>
      lab.put(old, "lonely", "yes").then(() => null, asProaError),
    );
    if (failure !== null && failure.applied !== "unknown")
      throw new InconclusiveError(`${name} noticed the partition before the put arrived`);
    lab.check(failure !== null, `${name} acknowledged a write that no majority has stored`);
    const next = await lab.event("elected", ({ node }) => node !== old, "the others elected no leader");
    await lab.step(`put shared yes, at node ${next.node}`, () => lab.put(next.node, "shared", "yes"));
    await lab.step("heal the links", () => lab.heal());
    const cut = await lab.event("tail-cut", ({ node }) => node === old, `${name} did not drop its entry`);
    checkLeaders(lab);
    const lost = await lab.client.get("lonely");
    lab.check(lost === null, "the entry of the old leader took effect after all");
    return `the client was told "outcome unknown", node ${next.node} leads term ${next.term}, and entry ${cut.facts.first} of the old leader was replaced`;
  },
};

function checkLeaders(lab: Lab): void {
  const leaders = new Map<number, number>();
  for (const { node, term } of lab.all("elected")) {
    lab.check((leaders.get(term) ?? node) === node, `term ${term} had two leaders`);
    leaders.set(term, node);
  }
}

const restartKeyCount = 50;

export const restartAll: Experiment = {
  name: "restart-all",
  title: "All nodes are killed and started again, and nothing is lost",
  question: "What has to be on disk before a node responds, besides the entries? (figure 2)",
  eventKinds: electionEvents,
  prepare: startThreeNodes,
  run: async (lab) => {
    const { client } = lab;
    const keys = Array.from({ length: restartKeyCount }, (_, at) => `kept/${at}`);
    await lab.step(`put ${restartKeyCount} keys`, () => Promise.all(keys.map((key) => client.put(key, key))));
    await lab.step("kill all nodes at once", () => lab.cluster.kill(lab.cluster.ids));
    await lab.step("start all nodes", () => lab.cluster.start(lab.cluster.ids));
    await lab.event("elected", () => true, "no node was elected");
    const found = await lab.step("get all keys", () => Promise.all(keys.map((key) => lab.client.get(key))));
    const missing = found.filter((result) => result === null).length;
    lab.check(missing === 0, `${missing} acknowledged keys are lost`);
    return `all ${restartKeyCount} keys are present`;
  },
};
