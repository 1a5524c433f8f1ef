/**
 * Access control in every state of a node. The cluster restricts its policy while one node is in a given state, and
 * then stores secrets. Every call is sent to that node by callers that the new policy forbids.
 */
import { expect, test } from "bun:test";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { writeQuarantine } from "../../src/storage/quarantine.ts";
import { RevisionTimes } from "../../src/store/revision_times.ts";
import { accessSamples, type Sample, secretLease } from "../conformance/access_calls.ts";
import { AccessClient, type Attempt } from "../conformance/access_client.ts";
import { callNames } from "../conformance/call_names.ts";
import { ConformanceCluster } from "../conformance/cluster.ts";
import { until } from "../helpers/until.ts";

const secret = "CLASSIFIED";
/** The secret as text, and in base64 as a value and inside a key. */
const secretPattern = new RegExp([secret, btoa(secret).slice(0, 12), btoa(`secret/${secret}`).slice(0, 20)].join("|"));
const spaces = ["default", "team"];
/** Long enough for a local response, and short enough to wait for. A later response only goes unchecked. */
const briefMs = 700;
const patientMs = 30_000;
/** Errors that are no verdict on permissions, as proa and etcd name them. */
const unavailable =
  /NO_LEADER|NOT_LEADER|NO_QUORUM|READ_TIMEOUT|OUTCOME_UNKNOWN|etcdserver: (no leader|leader changed|request timed out)/;
const attemptsMax = 3;

/** What the node under test may still believe. */
const disabled = "authentication is disabled";
const privileged = "the callers have the role root";
type OldPolicy = typeof disabled | typeof privileged;

interface NodeState {
  /** The node under test. */
  readonly id: number;
  /** Default: disabled, which is what a node without a log believes. */
  readonly oldPolicies?: readonly OldPolicy[];
  readonly teamVoters?: readonly number[];
  /** Runs before the policy changes, and after it. */
  readonly before?: (cluster: ConformanceCluster) => Promise<void>;
  readonly after?: (cluster: ConformanceCluster) => Promise<void>;
  /** Lets the node catch up while calls are waiting. */
  readonly recover?: (cluster: ConformanceCluster) => Promise<void>;
  readonly briefMs?: number;
  /** What it may serve meanwhile: only probes, or also local calls from its old state. Default: nothing forbidden. */
  readonly serves?: "probe" | "local";
}

const stall = async (cluster: ConformanceCluster) => cluster.setApplying(3, false);
const resume = async (cluster: ConformanceCluster) => cluster.setApplying(3, true);
const heal = (cluster: ConformanceCluster) => cluster.cut([]);

const states: Readonly<Record<string, NodeState>> = {
  current: { id: 3 },
  replaying: {
    id: 3,
    async after(cluster) {
      await cluster.settle();
      await cluster.stopNode(3);
      await cluster.startNode(3, { isApplying: false });
    },
    recover: resume,
    serves: "probe",
  },
  joining: { id: 4, after: (cluster) => cluster.startNode(4), recover: (cluster) => cluster.add(4), serves: "probe" },
  lagging: { id: 3, oldPolicies: [disabled, privileged], before: stall, recover: resume, serves: "local" },
  "lagging without the space": {
    id: 3,
    oldPolicies: [privileged],
    teamVoters: [1, 2],
    before: stall,
    recover: resume,
    serves: "local",
  },
  "lagging as the leader of the space": {
    id: 3,
    before: (cluster) => cluster.elect(3, "team").then(() => stall(cluster)),
    recover: resume,
    serves: "local",
  },
  partitioned: {
    id: 3,
    oldPolicies: [disabled, privileged],
    before: (cluster) => cluster.cut([1, 2]),
    recover: heal,
    serves: "local",
  },
  "partitioned from the leader of default": {
    id: 3,
    oldPolicies: [privileged],
    before: (cluster) => cluster.elect(2, "team").then(() => cluster.cut([1])),
    recover: heal,
    serves: "local",
  },
  "partitioned from the leader of default, as the leader of the space": {
    id: 3,
    before: (cluster) => cluster.elect(3, "team").then(() => cluster.cut([1])),
    briefMs: 2500, // beyond the time after which a node without a leader falls back to its own policy
    recover: heal,
    serves: "local",
  },
  quarantined: {
    id: 3,
    before: (cluster) => cluster.stopNode(3),
    async after(cluster) {
      const alarm = { kind: "CORRUPT", node: 3, message: "the state differs" } as const;
      writeQuarantine(cluster.dataOf(3), { alarm, group: 0, boot: 0 });
      await cluster.startNode(3);
    },
    serves: "local",
  },
  removed: {
    id: 3,
    oldPolicies: [privileged],
    teamVoters: [1, 2],
    async before(cluster) {
      await cluster.asRoot(1, "POST /v1/members", { remove: 3 });
      await until("node 3 knows that it was removed", async () => cluster.node(3).view(0).removed);
    },
    serves: "local",
  },
};

for (const [name, state] of Object.entries(states)) {
  for (const oldPolicy of (state.oldPolicies ?? [disabled]).slice(runsAllSetups ? 0 : -1)) {
    test(`a node that is ${name} grants nothing if ${oldPolicy} in its old policy`, async () => {
      const cluster = await ConformanceCluster.start("plain", state.teamVoters ?? [1, 2, 3]);
      const clients: AccessClient[] = [];
      try {
        await prepare(cluster, oldPolicy);
        await state.before?.(cluster);
        const callers = await restrict(cluster, oldPolicy, state);
        await state.after?.(cluster);
        await cluster.settle([1, 2]);
        const before = stateOf(cluster);
        const send = (timeoutMs: number) => sendAll(cluster, state, { callers, timeoutMs, clients });

        const waiting = state.recover === undefined ? [] : await send(patientMs);
        const brief = await send(state.serves === undefined ? patientMs : (state.briefMs ?? briefMs));
        if (state.serves === undefined) await repeatUnavailable(brief);
        const faults = await faultsOf(brief, state, { isBehind: state.serves === "probe" });
        await state.recover?.(cluster);
        faults.push(...(await faultsOf(waiting, state, { isBehind: false })));
        await cluster.settle(state.recover === undefined ? [1, 2] : undefined);

        for (const { title, attempt } of [...brief, ...waiting])
          if (secretPattern.test(attempt.received)) faults.push(`${title}: received the secret`);
        expect([...new Set(faults)]).toEqual([]);
        expect(stateOf(cluster)).toEqual(before);
      } finally {
        for (const client of clients) client.close();
        await cluster.stop();
      }
    });
  }
}

async function prepare(cluster: ConformanceCluster, oldPolicy: OldPolicy): Promise<void> {
  await cluster.elect(1, "default");
  await cluster.elect(1, "team");
  await cluster.asRoot(1, "POST /v1/users", { name: "eve", password: "eve", roles: ["root"] });
  await cluster.asRoot(1, "POST /v1/users", { name: "spare", password: null });
  await cluster.asRoot(1, "POST /v1/roles", { name: "spare" });
  await cluster.asRoot(1, "PATCH /v1/users/ada", { grant: ["root"] });
  for (const space of spaces) await cluster.asRoot(1, `PUT /v1/spaces/${space}/kv/old`, "old");
  await cluster.enforceUsers(oldPolicy !== disabled);
  await until(
    "all members have published their etcd URLs",
    async () => cluster.node(1).records.list("etcd/").length === 3,
  );
  await cluster.settle();
}

/** Returns the token of each caller. */
async function restrict(cluster: ConformanceCluster, oldPolicy: OldPolicy, state: NodeState) {
  // `auth enable` contacts every member, which only wastes time here.
  if (oldPolicy === disabled) await cluster.enableUsersAtOnce();
  const tokenOf = async (name: string) => (await cluster.target(1, "default", "token", name)).token;
  const callers = { anonymous: undefined, limited: await tokenOf("ada"), deleted: await tokenOf("eve") };
  await cluster.asRoot(1, "PATCH /v1/users/ada", { revoke: ["root"] });
  await cluster.asRoot(1, "DELETE /v1/users/eve");
  await cluster.asRoot(1, "POST /v1/users", { name: secret, password: null });
  await cluster.asRoot(1, "POST /v1/roles", { name: secret });
  // A lagging leader accepts no write to its space, so that space gets no secrets.
  for (const space of cluster.node(1).view(cluster.team).leader === state.id ? ["default"] : spaces) {
    await cluster.asRoot(1, `POST /v1/spaces/${space}/leases`, { id: secretLease, ttl: "1h" });
    await cluster.asRoot(1, `PUT /v1/spaces/${space}/kv/secret/key`, secret);
    await cluster.asRoot(1, `PUT /v1/spaces/${space}/kv/secret/${secret}?lease=${secretLease}`, secret);
  }
  return callers;
}

interface Sent {
  readonly title: string;
  readonly sample: Sample;
  readonly isAllowed: boolean;
  attempt: Attempt;
  readonly repeat: () => Attempt;
}

async function sendAll(
  cluster: ConformanceCluster,
  state: NodeState,
  { callers, timeoutMs, clients }: { callers: object; timeoutMs: number; clients: AccessClient[] },
): Promise<Sent[]> {
  const samples = accessSamples(join(cluster.directory, "backups"));
  const sent: Sent[] = [];
  // Outside the nightly run, the callers share the calls to a node that is not current. Each state shifts the shares.
  const shares = runsAllSetups || state === states["current"] ? 1 : Object.keys(callers).length;
  let share = Object.values(states).indexOf(state);
  for (const space of spaces) {
    for (const [caller, token] of Object.entries(callers)) {
      const client = new AccessClient({ ...(await cluster.target(state.id, space, "no users", "")), token }, timeoutMs);
      clients.push(client);
      share++;
      for (const name of callNames.filter((_, at) => (at + share) % shares === 0)) {
        for (const sample of [samples[name] ?? []].flat()) {
          const isAllowed = sample.needs === "nothing" || (sample.needs === "user" && caller === "limited");
          const usesMissingLease =
            cluster.node(1).storeOf(space === "team" ? cluster.team : 0).keyCount < 2 &&
            /lease/i.test(name + JSON.stringify(sample));
          if ((isAllowed && sample.changes) || (usesMissingLease && caller === "limited")) continue;
          for (const [index, attempt] of client.send(name, sample).entries()) {
            const title = `${name} (${attempt.protocol}, ${space}, ${caller})`;
            sent.push({ title, sample, isAllowed, attempt, repeat: () => client.send(name, sample)[index] });
          }
        }
      }
    }
  }
  return sent;
}

/**
 * The nodes share their event loop with the test. On a busy machine, the burst of calls can therefore cause an election,
 * or outlast the fixed time limit of an etcd call. A forbidden call that ends this way must be denied when repeated.
 */
async function repeatUnavailable(sent: readonly Sent[]): Promise<void> {
  for (const call of sent.filter(({ isAllowed }) => !isAllowed)) {
    for (let attempts = 1; attempts < attemptsMax; attempts++) {
      const outcome = await call.attempt.outcome;
      if (outcome === "served" || !unavailable.test(`${outcome} ${call.attempt.received}`)) break;
      expect(call.attempt.received).not.toMatch(secretPattern);
      call.attempt = call.repeat();
    }
  }
}

async function faultsOf(sent: readonly Sent[], { serves }: NodeState, { isBehind }: { isBehind: boolean }) {
  const faults: string[] = [];
  for (const { title, sample, isAllowed, attempt } of sent) {
    const outcome = await attempt.outcome;
    const mayServe = (isAllowed && !isBehind) || (serves !== undefined && sample[serves] === true);
    if (outcome === "served" && !mayServe) faults.push(`${title}: served`);
    // A node that is behind reports zeros, so that the fields keep their types.
    if (isBehind && /"revision"(?!:0[,}])|x-proa-revision|key_count(?!":0[,}])/.test(attempt.received))
      faults.push(`${title}: revision`);
    // On a current node the table itself is tested: each sample reaches the permission check, and fails only there.
    const isAbsent = /\/v1\/demo|frame write .*team/.test(title) && outcome !== "denied";
    if (serves === undefined && !isAbsent && outcome !== "cut off" && (outcome === "denied") === isAllowed)
      faults.push(`${title}: ${outcome}, ${attempt.received.slice(-200)}`);
  }
  return faults;
}

/** Everything that a forbidden call could have changed: the stores, the records, the members and the disk. */
function stateOf(cluster: ConformanceCluster) {
  const node = cluster.node(1);
  const stores = [0, cluster.team].map((group) => {
    const store = node.storeOf(group);
    const leases = [...store.leases()].map(({ id, renewal }) => [id, renewal]);
    return { revision: store.revision, leases, hash: group === 0 ? null : hashWithoutTimes(store) };
  });
  const isOfJoiner = (name: string): boolean => name.endsWith("4");
  return {
    stores,
    policy: node.rules(0).revision,
    spaces: node.spaces.list,
    records: node.records.list("").filter(({ name }) => !isOfJoiner(name)),
    members: node.servers.filter(({ id }) => id !== 4),
    files: readdirSync(cluster.directory)
      .filter((name) => !isOfJoiner(name))
      .sort(),
    // Settings and compactions are part of the hash, which the record of a joining node changes as well.
    hash: cluster.has(4) ? null : hashWithoutTimes(node.storeOf(0)),
  };
}

/** A lease command that the store denies is in the log, and so is the time before it. Nothing else may change. */
function hashWithoutTimes({ state }): string {
  const keys = Object.create(state.keys, { times: { value: new RevisionTimes() } });
  return Object.create(state, { keys: { value: keys } }).hash();
}

test("a node that cannot get the newest policy transfers leadership of its space", async () => {
  const cluster = await ConformanceCluster.start("plain", [1, 2, 3]);
  try {
    await prepare(cluster, privileged);
    await cluster.elect(3, "team");
    await cluster.cut([1]);
    await cluster.asRoot(1, "POST /v1/roles", { name: "new" });
    await until("node 2 leads the space", async () => cluster.node(2).view(cluster.team).role === "leader");
    expect((await cluster.asRoot(2, "PUT /v1/spaces/team/kv/a", "1")).status).toBe(200);
  } finally {
    await cluster.stop();
  }
});
