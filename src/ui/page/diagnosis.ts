/** Examines the cluster as `proa doctor` does, with the permissions of the page's user, and runs the same checks. */
import { computed, effect, signal } from "@preact/signals";
import { assessHealth, leaderOf } from "../../api/cluster_view.ts";
import type { Json } from "../../api/types.ts";
import { diagnose } from "../../doctor/diagnose.ts";
import type { Examination, MachineReport } from "../../doctor/examination.ts";
import type { Finding } from "../../doctor/finding.ts";
import {
  type AskMachine,
  hasOwnCa,
  laggingPeers,
  measureSync,
  readMachine,
  roundTripsOf,
} from "../../doctor/measurements.ts";
import * as api from "./api.ts";
import { viewOf } from "./cluster_view.ts";
import { defaultSpace } from "./location.ts";
import type { NodeReply, Sample } from "./shapes.ts";
import { spaces } from "./spaces.ts";
import { isDemo, isHidden, latest } from "./state.ts";
import { session } from "./session.ts";

export interface Diagnosis {
  /** The nodes in the space `default`, whichever space the page shows. */
  readonly sample: Sample;
  readonly examination: Examination;
  readonly findings: readonly Finding[];
  /** The names that members were started with. */
  readonly names: ReadonlyMap<number, string>;
  readonly user: string | null;
  /** Whether the user may see the hosts and change the members. */
  readonly isRoot: boolean;
  /** False if a node responds, and yet a report that the user may see is missing. */
  readonly isComplete: boolean;
}

/** Null until the first examination has ended. */
export const diagnosis = signal<Diagnosis | null>(null);

const intervalMs = 15_000;
/** The shortest pause between examinations while the cluster keeps changing. Milliseconds. */
const pauseMsMin = 1000;
/** Measuring a disk writes to it, so a fast disk is measured rarely. Milliseconds. */
const syncIntervalMs = 10 * 60_000;

/** The last measurement of each node's disk. */
const syncTimes = new Map<number, { readonly ms: number | null; readonly at: number }>();

/** Changes when the findings are likely to change. */
const condition = computed(() => {
  if (latest.value === null) return null;
  const { health, nodes } = viewOf(latest.value);
  const alarms = latest.value.nodes.map(({ status }) => status?.health?.alarms.length);
  return JSON.stringify([session.value?.user, health.verdict, nodes.map(({ id, state }) => [id, state]), alarms]);
});

/**
 * Examines the cluster periodically and after each change of its health, while the page is visible. An incomplete
 * examination is repeated sooner, with a backoff because the browser may never reach some nodes.
 */
export function watchDiagnosis(): void {
  let endedAt = -Infinity;
  let examined: string | null = null;
  let pauseMs = intervalMs;
  let incompleteCount = 0;
  session.subscribe(() => (diagnosis.value = null));
  effect(() => {
    if (latest.value === null || isHidden.value) return;
    const current = condition.value;
    if (performance.now() < endedAt + (current === examined ? pauseMs : pauseMsMin)) return;
    endedAt = Infinity;
    const user = session.peek();
    void examine(diagnosis.peek()).then((result) => {
      endedAt = performance.now();
      examined = result === null ? null : current;
      incompleteCount = result?.isComplete === false ? incompleteCount + 1 : 0;
      pauseMs = incompleteCount === 0 ? intervalMs : Math.min(intervalMs, pauseMsMin * 2 ** (incompleteCount - 1));
      if (result !== null && user === session.peek()) diagnosis.value = result;
    });
  });
}

/** Null if the connected node does not respond. Requests nothing that the node would deny and audit. */
async function examine(previous: Diagnosis | null): Promise<Diagnosis | null> {
  const [survey, auth, members] = await Promise.all([
    api.getOfCluster("GET /v1/nodes"),
    api.getOfCluster("GET /v1/auth"),
    api.getOfCluster("GET /v1/members"),
  ]);
  if (survey === null || auth === null) return null;
  const sample: Sample = { ...survey, at: Date.now(), space: defaultSpace, demo: null, ownReads: 0 };
  const isRoot = !auth.enabled || auth.roles.includes("root");
  const reports = sample.nodes.flatMap(({ status }) => status ?? []);
  const silent = sample.nodes.flatMap(({ service: endpoint, status, reason }) =>
    status === null ? [{ endpoint, reason: reason ?? "no response", isDown: reason === "connection refused" }] : [],
  );
  const leader = leaderOf(reports);
  const wasSlow = previous?.findings.some(({ check }) => check === "fsync") === true;
  const machines = await machinesOf(sample, isRoot ? (wasSlow ? 0 : syncIntervalMs) : null);
  const isManaged = hasOwnCa(machines);
  const [backup, ca, ownCertificate] = await Promise.all([
    isRoot ? api.getOfCluster("GET /v1/backup") : null,
    isManaged && leader !== null ? api.getOfCluster("GET /v1/ca") : null,
    api.getOwnCertificate(),
  ]);
  const examination: Examination = {
    endpoints: sample.nodes.map(({ service }) => service),
    reports,
    silent,
    ...assessHealth({ reports, silent }),
    machines,
    lagging: leader === null ? [] : laggingPeers(leader, previous?.examination.leader ?? null),
    roundTrips: roundTripsOf(previous?.examination.reports ?? [], reports),
    spaces: leader === null ? [] : spaces.peek().filter(({ id }) => id !== 0),
    hasUsers: auth.enabled,
    backup: backup ?? undefined,
    ca: ca ?? undefined,
    replicaHashes: [],
    here: null,
    ownCertificate,
    version: reports[0]?.version ?? "",
    isDemo: isDemo.peek(),
    isManaged,
  };
  const isComplete =
    machines.size === reports.length &&
    (!isRoot ||
      (backup !== null && [...machines.values()].every(({ disk, memory }) => disk !== null && memory !== null)));
  const findings = diagnose(examination);
  return { sample, examination, findings, names: namesOf(members), user: auth.user, isRoot, isComplete };
}

function namesOf(members: Json<"members"> | null): ReadonlyMap<number, string> {
  return new Map(members?.servers.flatMap(({ id, name }) => (name === undefined ? [] : [[id, name] as const])));
}

/** Measures the disks whose last measurement is older than `syncAgeMsMax`; none for null. */
async function machinesOf(
  { nodes, asked }: Sample,
  syncAgeMsMax: number | null,
): Promise<ReadonlyMap<number, MachineReport>> {
  const entryOf = async (node: NodeReply): Promise<readonly (readonly [number, MachineReport])[]> => {
    const { id, status } = node;
    const at = id === asked ? api.base.peek() : api.baseUrlOf(node);
    if (status === null || at === null) return [];
    const ask: AskMachine = (sync) => api.getMachine(at, sync);
    const machine = await readMachine(ask);
    if (machine?.node_id !== id) return []; // a load balancer may choose another node
    if (syncAgeMsMax !== null && performance.now() > (syncTimes.get(id)?.at ?? -Infinity) + syncAgeMsMax)
      syncTimes.set(id, { ms: await measureSync(ask), at: performance.now() });
    return [[id, { ...machine, sync_ms: syncAgeMsMax === null ? null : (syncTimes.get(id)?.ms ?? null) }]];
  };
  return new Map((await Promise.all(nodes.map(entryOf))).flat());
}
