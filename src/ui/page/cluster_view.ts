/** Derives the state of each node and link, and the cluster's health, from a sample. Pure, for testing. */
import { type Alarm, stopsNode } from "../../lib/alarms.ts";
import {
  assessHealth,
  type HealthAssessment,
  replicatingNodes,
  spareVoters,
  unavailableText,
  type HealthState,
} from "../../api/cluster_health.ts";
import type { LinkFault, NodeReply, NodeStatus, Peer, Sample } from "./shapes.ts";
import * as texts from "./texts.ts";

export type NodeState = "leader" | "follower" | "learner" | "candidate" | "stale" | "paused" | "gone" | "removed";

export interface NodeView {
  readonly id: number;
  readonly service: string;
  readonly state: NodeState;
  /** The state in words: `stale leader`. */
  readonly label: string;
  readonly isVoter: boolean;
  readonly status: NodeStatus | null;
  /** The leader's view of the node; null for the leader itself, or without a leader. */
  readonly peer: Peer | null;
  /** A sentence about anything unusual; null if there is nothing to report. */
  readonly note: string | null;
}

export interface LinkView {
  readonly a: number;
  readonly b: number;
  /** The injected fault, such as `✕ cut` or `+50 ms`; empty if there is none. */
  readonly fault: string;
  readonly isCut: boolean;
  /** Whether the link carries heartbeats. */
  readonly isActive: boolean;
  readonly rttMs: number | null;
}

export type Level = "ok" | "warn" | "bad";

export interface Health {
  readonly level: Level;
  readonly verdict: string;
  readonly sentence: string;
}

export interface ClusterView {
  /** The space that the roles, logs and health refer to. */
  readonly space: string;
  readonly name: string;
  readonly version: string;
  readonly nodes: readonly NodeView[];
  readonly links: readonly LinkView[];
  readonly leader: number | null;
  readonly term: number;
  readonly voters: readonly number[];
  /** The number of votes in a majority. */
  readonly quorum: number;
  /** The number of active voters: those in contact with the leader or, without a leader, those that respond. */
  readonly up: number;
  readonly health: Health;
  /** The newest commit index that any node knows. */
  readonly commit: number;
  readonly revision: number;
}

/** `silentSince` returns the time since which a node has not responded. */
export function viewOf(sample: Sample, silentSince: (id: number) => number | null = () => null): ClusterView {
  const all = sample.nodes.flatMap(({ status }) => status ?? []);
  const statuses = all.filter(({ role }) => role !== "none");
  const assessment = assessHealth(all);
  const leaderStatus = assessment.leader;
  const newest = assessment.authority ?? all[0] ?? null;
  const voters = newest?.members.voters ?? sample.nodes.map(({ id }) => id);
  const ids = new Set([...voters, ...(newest?.members.learners ?? []), ...(newest?.members.outgoing ?? [])]);
  const replies = sample.nodes.filter(({ id, status }) => ids.has(id) || (status !== null && status.role !== "none"));
  const nodes = replies.map((reply) =>
    withAlarms(nodeOf(reply, { sample, leaderStatus, voters, silentSince }), assessment.alarms),
  );
  const up = assessment.activeVoters.length;
  const quorum = Math.floor(voters.length / 2) + 1;
  const links = linksOf(nodes, sample.demo?.links ?? []);
  const hasLeader = leaderStatus !== null && assessment.verdict !== "no_quorum";
  return {
    space: sample.space,
    name: newest?.cluster ?? "proa",
    version: newest?.version.replace(/\+.*/, "") ?? "",
    nodes,
    links,
    leader: hasLeader ? leaderStatus.node_id : null,
    term: Math.max(0, ...statuses.map(({ term }) => term)),
    voters,
    quorum,
    up,
    health: healthOf(assessment, { nodes, voters, quorum, links, silentSince, at: sample.at }),
    commit: Math.max(0, ...statuses.map(({ commit_index }) => commit_index)),
    revision: Math.max(0, ...statuses.map(({ revision = 0 }) => revision)),
  };
}

/** The view while no node responds: the last reported states are discarded as outdated. */
export function asUnreachable(view: ClusterView): ClusterView {
  const nodes = view.nodes.map((node): NodeView => {
    if (node.status === null) return node;
    return {
      ...node,
      state: "gone",
      label: "unreachable",
      status: null,
      peer: null,
      note: "No longer responds.",
    };
  });
  const links = view.links.map((link) => ({ ...link, isActive: false, rttMs: null }));
  return { ...view, nodes, links, leader: null, up: 0 };
}

/** Why a local read on the sampled node may return old data; null if the node replicates from a working leader. */
export function staleReason({ nodes, asked }: Sample): string | null {
  const { leader, verdict } = assessHealth(nodes.flatMap(({ status }) => status ?? []));
  if (leader === null || verdict === "no_quorum") return "no leader is reachable";
  const peer = leader.peers.find(({ id }) => id === asked);
  if (peer === undefined) return null; // the leader itself, or a node that forwards requests for this space
  if (peer.state === "snapshot") return `node ${asked} is catching up`;
  return replicatingNodes(leader).includes(asked) ? null : `node ${asked} does not replicate from the leader`;
}

function withAlarms(node: NodeView, alarms: readonly Alarm[]): NodeView {
  const own = alarms.filter((alarm) => alarm.node === node.id);
  if (own.length === 0) return node;
  const note = own.map(alarmText).join(" ");
  if (own.some(stopsNode)) return { ...node, state: "removed", label: "out of service", note };
  return { ...node, note: `${node.note ?? ""} ${note}`.trim() };
}

function alarmText({ kind, message }: Alarm): string {
  return `Alarm ${kind}: ${message}.`;
}

interface NodeContext {
  readonly sample: Sample;
  readonly leaderStatus: NodeStatus | null;
  readonly voters: readonly number[];
  readonly silentSince: (id: number) => number | null;
}

function nodeOf(reply: NodeReply, { sample, leaderStatus, voters, silentSince }: NodeContext): NodeView {
  const { id, service, status } = reply;
  const isVoter = voters.includes(id);
  const peer = leaderStatus?.peers.find((other) => other.id === id) ?? null;
  const shared = { id, service, isVoter, status, peer };
  if (status === null) {
    const process = sample.demo?.nodes.find((node) => node.id === id)?.state ?? null;
    if (process === "paused") return { ...shared, state: "paused", label: "paused", note: "The process is suspended." };
    const since = silentSince(id);
    const leaderContactNote = peer?.active === true ? " It still responds to the leader." : "";
    const ago = since === null ? "" : ` for ${texts.duration(sample.at - since)}`;
    const reason =
      process === "stopped"
        ? since === null
          ? "Not running."
          : `Stopped${ago}.`
        : `No response from ${service}${ago}: ${reply.reason ?? "timed out"}.`;
    return {
      ...shared,
      state: "gone",
      label: process === "stopped" ? "stopped" : "unreachable",
      note: reason + leaderContactNote,
    };
  }
  if (status.removed)
    return { ...shared, state: "removed", label: "removed", note: "Removed from the cluster. Stop the process." };
  if (status.role === "leader") return leaderOf(status, leaderStatus, shared);
  if (status.role === "candidate" || status.role === "preCandidate") {
    const leaderNote = leaderStatus === null ? "" : ` Leader ${leaderStatus.node_id} cannot reach it.`;
    const note =
      status.role === "candidate"
        ? `Requesting votes for term ${status.term}.${leaderNote}`
        : `Requesting pre-votes for term ${status.term + 1}.${leaderNote}`;
    return { ...shared, state: "candidate", label: status.role === "candidate" ? "candidate" : "pre-candidate", note };
  }
  if (status.role === "none")
    return { ...shared, state: "learner", label: "joining", note: "Does not host the space yet." };
  if (!isVoter) return { ...shared, state: "learner", label: "learner", note: null };
  return { ...shared, state: "follower", label: "follower", note: peer === null ? null : peerWarningOf(peer) };
}

function leaderOf(
  status: NodeStatus,
  leaderStatus: NodeStatus | null,
  shared: Pick<NodeView, "id" | "service" | "isVoter" | "status" | "peer">,
): NodeView {
  if (leaderStatus === null || leaderStatus.node_id === status.node_id)
    return { ...shared, state: "leader", label: "leader", note: null };
  const own = status.last_index - status.commit_index;
  const uncommitted = own > 0 ? ` Uncommitted entries: ${texts.integer(own)}.` : "";
  const note = `Still acts as leader of term ${status.term}, but node ${leaderStatus.node_id} has replaced it.${uncommitted}`;
  return { ...shared, state: "stale", label: "stale leader", note };
}

function peerWarningOf({ state, active }: Peer): string | null {
  if (state === "snapshot") return "Receiving a snapshot from the leader.";
  if (state === "reverted") return "Lost entries that it had acknowledged: replace it.";
  if (state === "refused") return "Its data directory is not the one that joined the cluster: replace the node.";
  if (state === "unreadable") return "Runs a version that is too old for the next entry: upgrade it.";
  return active ? null : "Responds to clients, but not to the leader.";
}

function linksOf(nodes: readonly NodeView[], faults: readonly LinkFault[]): readonly LinkView[] {
  return nodes.flatMap((one, at) =>
    nodes.slice(at + 1).map((other): LinkView => {
      const [forward, reverse] = [directionOf(faults, one.id, other.id), directionOf(faults, other.id, one.id)];
      const follower = one.state === "leader" ? other : other.state === "leader" ? one : null;
      const isActive = follower?.peer?.active === true;
      return {
        a: one.id,
        b: other.id,
        fault: faultText(forward, reverse, [one.id, other.id]),
        isCut: forward?.cut === true || reverse?.cut === true,
        isActive,
        rttMs: isActive ? follower.peer.rtt_ms : null,
      };
    }),
  );
}

function directionOf(faults: readonly LinkFault[], from: number, to: number): LinkFault | null {
  return faults.find((fault) => fault.from === from && fault.to === to) ?? null;
}

function faultText(forward: LinkFault | null, reverse: LinkFault | null, [a, b]: readonly [number, number]): string {
  const [one, other] = [impairmentText(forward), impairmentText(reverse)];
  if (one === other) return one;
  if (other === "") return `${a}→${b} ${one}`;
  if (one === "") return `${b}→${a} ${other}`;
  return `${one} / ${other}`;
}

function impairmentText(fault: LinkFault | null): string {
  if (fault === null) return "";
  if (fault.cut) return "✕ cut";
  const parts = [];
  if (fault.delay_ms > 0) parts.push(`+${texts.integer(fault.delay_ms)} ms`);
  if (fault.drop > 0) parts.push(`drops ${Math.round(fault.drop * 1000) / 10} %`);
  return parts.join(" ");
}

interface HealthContext extends Pick<ClusterView, "nodes" | "voters" | "quorum" | "links"> {
  readonly silentSince: (id: number) => number | null;
  readonly at: number;
}

const headings: Readonly<Record<HealthState, Omit<Health, "sentence">>> = {
  healthy: { level: "ok", verdict: "Healthy" },
  degraded: { level: "warn", verdict: "Degraded" },
  read_only: { level: "bad", verdict: "Read-only" },
  no_leader: { level: "bad", verdict: "No leader" },
  no_quorum: { level: "bad", verdict: "No quorum" },
  unreachable: { level: "bad", verdict: "Unreachable" },
};

/** The verdict of the health model, with an explanation. */
function healthOf(assessment: HealthAssessment<NodeStatus>, context: HealthContext): Health {
  const { verdict, alarms, unavailableSpaces } = assessment;
  const sentences = [...explanation(assessment, context), ...alarms.map(alarmText)];
  if (unavailableSpaces.length > 0) sentences.push(`${texts.capitalize(unavailableText(unavailableSpaces))}.`);
  return { ...headings[verdict], sentence: sentences.join(" ") };
}

function explanation(
  { verdict, leader, activeVoters }: HealthAssessment<NodeStatus>,
  context: HealthContext,
): readonly string[] {
  const { nodes, voters, quorum } = context;
  if (verdict === "unreachable") return ["No node that hosts this space responds."];
  const problems = nodes.flatMap((node) => problemOf(node, leader, context) ?? []);
  if (verdict === "no_quorum") {
    const count = `Active voters: ${activeVoters.length} of ${voters.length}; a quorum is ${quorum}.`;
    return [count, "Writes and linearizable reads fail.", ...problems];
  }
  if (leader === null) return [electionText(context), ...problems];
  if (verdict === "read_only") return ["Puts are rejected. Reads and deletes work.", ...problems];
  const inService = replicatingNodes(leader).filter((id) => !voters.includes(id) || activeVoters.includes(id));
  const spare = spareVoters(leader.members, inService);
  const tolerance =
    spare === 0
      ? "Writes stop if an active voter fails."
      : `The cluster tolerates ${texts.plural(spare, "node failure")}.`;
  return [`Node ${leader.node_id} is the leader.`, ...problems, tolerance];
}

function problemOf(node: NodeView, leader: NodeStatus | null, { silentSince, at }: HealthContext): string | null {
  const { id, state, label, status, peer } = node;
  const name = `Node ${id}`;
  if (status === null || state === "removed") {
    const since = label === "unreachable" ? silentSince(id) : null;
    return since === null ? `${name} is ${label}.` : `${name} has not responded for ${texts.duration(at - since)}.`;
  }
  if (state === "stale") return `${name} is partitioned and still acts as leader of term ${status.term}.`;
  if (leader === null || peer === null) return null;
  if (!peer.active) return `${name} is partitioned from the leader.`;
  if (peer.state === "snapshot") return `${name} is catching up.`;
  return replicatingNodes(leader).includes(id) ? null : `${name} cannot replicate.`;
}

function electionText({ nodes, voters, quorum, links }: HealthContext): string {
  const responding = nodes.filter(({ isVoter, status }) => isVoter && status !== null);
  if (!hasConnectedQuorum(responding, links, quorum)) return "No majority of the voters is connected. Heal the links.";
  const candidate = responding.find(({ state }) => state === "candidate");
  if (candidate === undefined) return "The followers are waiting for the election timeout.";
  return `Node ${candidate.id} is campaigning and needs ${quorum} of ${voters.length} votes.`;
}

/** Whether some node reaches enough others to win an election. */
function hasConnectedQuorum(responding: readonly NodeView[], links: readonly LinkView[], quorum: number): boolean {
  const isCut = (a: number, b: number): boolean =>
    links.some((link) => link.isCut && [link.a, link.b].includes(a) && [link.a, link.b].includes(b));
  return responding.some(
    ({ id }) => responding.filter((other) => other.id === id || !isCut(id, other.id)).length >= quorum,
  );
}
