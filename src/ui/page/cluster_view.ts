/** What the page makes of a sample: the state of each node and link, and whether the cluster is healthy. Pure, so that tests can ask it. */
import type { LinkFault, NodeReply, NodeStatus, Peer, Sample } from "./shapes.ts";
import * as texts from "./texts.ts";
import { assess, type Assessment, unavailableText } from "../../lib/cluster_health.ts";

export type NodeState = "leader" | "follower" | "learner" | "candidate" | "stale" | "paused" | "gone" | "removed";

export interface NodeView {
  readonly id: number;
  readonly service: string;
  readonly state: NodeState;
  /** The state in words: `stale leader`. */
  readonly label: string;
  readonly isVoter: boolean;
  readonly status: NodeStatus | null;
  /** What the leader knows of it; null for the leader itself and where there is none. */
  readonly peer: Peer | null;
  /** What is unusual about it, as a sentence; null for nothing. */
  readonly note: string | null;
}

export interface LinkView {
  readonly a: number;
  readonly b: number;
  /** What is broken on purpose, such as `✕ cut` or `+50 ms`; empty for nothing. */
  readonly fault: string;
  readonly isCut: boolean;
  /** Whether heartbeats go over it. */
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
  /** The space that roles, logs and health are those of. */
  readonly space: string;
  readonly name: string;
  readonly version: string;
  readonly nodes: readonly NodeView[];
  readonly links: readonly LinkView[];
  readonly leader: number | null;
  readonly term: number;
  readonly voters: readonly number[];
  /** How many votes decide. */
  readonly quorum: number;
  /** Voters that count now: those that the leader hears, or without one those that answer. */
  readonly up: number;
  readonly health: Health;
  /** The newest commit index that any node knows. */
  readonly commit: number;
  readonly revision: number;
}

/** `silentSince` tells since when a node has not answered. */
export function viewOf(sample: Sample, silentSince: (id: number) => number | null = () => null): ClusterView {
  const all = sample.nodes.flatMap(({ status }) => status ?? []);
  const statuses = all.filter(({ role }) => role !== "none");
  const assessment = assess(all);
  const leading = assessment.leader;
  const newest = assessment.authority ?? all[0] ?? null;
  const voters = newest?.members.voters ?? sample.nodes.map(({ id }) => id);
  const ids = new Set([...voters, ...(newest?.members.learners ?? []), ...(newest?.members.outgoing ?? [])]);
  const replies = sample.nodes.filter(({ id, status }) => ids.has(id) || (status !== null && status.role !== "none"));
  const nodes = replies.map((reply) => nodeOf(reply, { sample, leading, voters, silentSince }));
  const up = assessment.activeVoters.length;
  const quorum = Math.floor(voters.length / 2) + 1;
  const links = linksOf(nodes, sample.demo?.links ?? []);
  const isLed = leading !== null && assessment.verdict !== "no_quorum";
  return {
    space: sample.space,
    name: newest?.cluster ?? "proa",
    version: newest?.version.replace(/\+.*/, "") ?? "",
    nodes,
    links,
    leader: isLed ? leading.node_id : null,
    term: Math.max(0, ...statuses.map(({ term }) => term)),
    voters,
    quorum,
    up,
    health: healthOf(assessment, {
      nodes,
      leader: isLed ? leading.node_id : null,
      voters,
      quorum,
      up,
      links,
      silentSince,
      at: sample.at,
    }),
    commit: Math.max(0, ...statuses.map(({ commit_index }) => commit_index)),
    revision: Math.max(0, ...statuses.map(({ revision }) => revision)),
  };
}

/** The cluster while no node answers: what each of them said last is no longer so. */
export function silenced(view: ClusterView): ClusterView {
  const nodes = view.nodes.map((node): NodeView => {
    if (node.status === null) return node;
    return {
      ...node,
      state: "gone",
      label: "unreachable",
      status: null,
      peer: null,
      note: "Does not answer any more.",
    };
  });
  const links = view.links.map((link) => ({ ...link, isActive: false, rttMs: null }));
  return { ...view, nodes, links, leader: null, up: 0 };
}

interface Around {
  readonly sample: Sample;
  readonly leading: NodeStatus | null;
  readonly voters: readonly number[];
  readonly silentSince: (id: number) => number | null;
}

function nodeOf(reply: NodeReply, { sample, leading, voters, silentSince }: Around): NodeView {
  const { id, service, status } = reply;
  const isVoter = voters.includes(id);
  const peer = leading?.peers.find((other) => other.id === id) ?? null;
  const shared = { id, service, isVoter, status, peer };
  if (status === null) {
    const process = sample.demo?.nodes.find((node) => node.id === id)?.state ?? null;
    if (process === "paused")
      return { ...shared, state: "paused", label: "paused", note: "Its process stands still. Resume it, or heal all." };
    const since = silentSince(id);
    const heard = peer?.active === true ? " The leader hears it all the same." : "";
    const ago = since === null ? "" : ` for ${texts.duration(sample.at - since)}`;
    const why =
      process === "stopped"
        ? since === null
          ? "Does not run."
          : `Has not run${ago}.`
        : `Does not answer at ${service}${ago}: ${reply.reason ?? "no answer"}.`;
    return { ...shared, state: "gone", label: process === "stopped" ? "stopped" : "unreachable", note: why + heard };
  }
  if (status.removed)
    return { ...shared, state: "removed", label: "removed", note: "Has left the cluster for good: stop it." };
  if (status.role === "leader") return leaderOf(status, leading, shared);
  if (status.role === "candidate" || status.role === "preCandidate") {
    const hears = leading === null ? "" : ` Leader ${String(leading.node_id)} does not reach it.`;
    const note =
      status.role === "candidate"
        ? `Asks for votes in term ${String(status.term)}.${hears}`
        : `Asks whether it could win term ${String(status.term + 1)}.${hears}`;
    return { ...shared, state: "candidate", label: status.role === "candidate" ? "candidate" : "pre-candidate", note };
  }
  if (status.role === "none")
    return { ...shared, state: "learner", label: "joining", note: "Does not have the space yet." };
  if (!isVoter) return { ...shared, state: "learner", label: "learner", note: null };
  return { ...shared, state: "follower", label: "follower", note: peer === null ? null : troubleOf(peer) };
}

function leaderOf(
  status: NodeStatus,
  leading: NodeStatus | null,
  shared: Pick<NodeView, "id" | "service" | "isVoter" | "status" | "peer">,
): NodeView {
  if (leading === null || leading.node_id === status.node_id)
    return { ...shared, state: "leader", label: "leader", note: null };
  const own = status.last_index - status.commit_index;
  const what =
    own > 0
      ? `can't commit the ${texts.plural(own, "entry").replace("entrys", "entries")} that only it has`
      : "can't commit anything";
  const note = `Still acts as leader of term ${String(status.term)}, and ${what}. Node ${String(leading.node_id)} leads.`;
  return { ...shared, state: "stale", label: "stale leader", note };
}

function troubleOf({ state, active }: Peer): string | null {
  if (state === "snapshot") return "Receives a snapshot from the leader.";
  if (state === "reverted") return "Lost entries that it had acknowledged: replace it.";
  if (state === "refused") return "Runs on another data directory than the cluster knows: replace it.";
  if (state === "unreadable") return "Runs a version that is too old for the next entry: upgrade it.";
  return active ? null : "Answers here, but the leader does not hear it.";
}

function linksOf(nodes: readonly NodeView[], faults: readonly LinkFault[]): readonly LinkView[] {
  return nodes.flatMap((one, at) =>
    nodes.slice(at + 1).map((other): LinkView => {
      const [there, back] = [directionOf(faults, one.id, other.id), directionOf(faults, other.id, one.id)];
      const follower = one.state === "leader" ? other : other.state === "leader" ? one : null;
      const isActive = follower?.peer?.active === true;
      return {
        a: one.id,
        b: other.id,
        fault: faultText(there, back, [one.id, other.id]),
        isCut: there?.cut === true || back?.cut === true,
        isActive,
        rttMs: isActive ? follower.peer.rtt_ms : null,
      };
    }),
  );
}

function directionOf(faults: readonly LinkFault[], from: number, to: number): LinkFault | null {
  return faults.find((fault) => fault.from === from && fault.to === to) ?? null;
}

function faultText(there: LinkFault | null, back: LinkFault | null, [a, b]: readonly [number, number]): string {
  const [one, other] = [troubleText(there), troubleText(back)];
  if (one === other) return one;
  if (other === "") return `${String(a)}→${String(b)} ${one}`;
  if (one === "") return `${String(b)}→${String(a)} ${other}`;
  return `${one} / ${other}`;
}

function troubleText(fault: LinkFault | null): string {
  if (fault === null) return "";
  if (fault.cut) return "✕ cut";
  const parts = [];
  if (fault.delay_ms > 0) parts.push(`+${texts.integer(fault.delay_ms)} ms`);
  if (fault.drop > 0) parts.push(`loses ${String(Math.round(fault.drop * 1000) / 10)} %`);
  return parts.join(" ");
}

interface Condition extends Pick<ClusterView, "nodes" | "leader" | "voters" | "quorum" | "up" | "links"> {
  readonly silentSince: (id: number) => number | null;
  readonly at: number;
}

/** Puts the verdict of the health model into words. */
function healthOf({ verdict, alarms, unavailableSpaces }: Assessment<NodeStatus>, condition: Condition): Health {
  const health = quorumHealth(condition);
  const problems = alarms.map(({ kind, message }) => `Alarm ${kind}: ${message}.`);
  if (unavailableSpaces.length > 0) problems.push(`${texts.capital(unavailableText(unavailableSpaces))}.`);
  const sentence = problems.join(" ");
  if (verdict === "read_only") return { level: "bad", verdict: "Read-only", sentence };
  if (verdict !== "degraded" || health.level !== "ok")
    return { ...health, sentence: `${health.sentence} ${sentence}`.trim() };
  return { level: "warn", verdict: "Degraded", sentence: sentence || "A member does not respond or cannot replicate." };
}

function quorumHealth(condition: Condition): Health {
  const { nodes, leader, voters, quorum, up } = condition;
  if (leader === null) return unledHealth(condition);
  const leads = `Node ${String(leader)} leads`;
  const spare = up - quorum;
  const missing = nodes.filter(
    ({ id, state, peer }) => voters.includes(id) && state !== "leader" && peer?.active !== true,
  );
  const behind = nodes.find(({ peer }) => peer?.active === true && peer.state === "snapshot");
  if (missing.length === 0) {
    const also = behind === undefined ? "" : ` Node ${String(behind.id)} is catching up.`;
    if (voters.length === 1)
      return {
        level: "ok",
        verdict: "Working",
        sentence: `${leads}, alone. If it fails, nothing can be read or written.${also}`,
      };
    if (spare === 0)
      return {
        level: "warn",
        verdict: "Working, none to spare",
        sentence: `${leads}. Both nodes are needed: a third would let one fail.${also}`,
      };
    return {
      level: "ok",
      verdict: "Healthy",
      sentence: `${leads}. ${texts.capital(texts.count(spare))} node${spare === 1 ? "" : "s"} can fail and it keeps working.${also}`,
    };
  }
  const verdict = spare === 0 ? "Working, none to spare" : `Working, ${texts.count(spare)} to spare`;
  const next = spare === 0 ? " If another node fails, writes stop." : "";
  return { level: "warn", verdict, sentence: `${leads}. ${missingText(missing, condition)}${next}` };
}

function missingText(missing: readonly NodeView[], condition: Condition): string {
  const parts = [true, false].map((answers) => missing.filter(({ status }) => (status !== null) === answers));
  const sentences = parts.flatMap((part) => {
    const [first] = part;
    if (first === undefined) return [];
    if (part.length === 1) return [oneMissingText(first, condition)];
    const names = texts.capital(texts.nodes(part.map(({ id }) => id)));
    if (first.status === null) return [`${names} can't be reached.`];
    return [`${names} are cut off: they answer, but the leader does not hear them.`];
  });
  return sentences.join(" ");
}

function oneMissingText({ id, state, label, status }: NodeView, { silentSince, at }: Condition): string {
  const name = `Node ${String(id)}`;
  if (state === "stale")
    return `${name} is cut off: it still acts as leader of term ${String(status?.term ?? 0)}, and can't commit.`;
  if (status !== null) return `${name} is cut off: it answers, but the leader does not hear it.`;
  if (state === "paused") return `${name} is paused.`;
  if (label === "stopped") return `${name} does not run.`;
  const since = silentSince(id);
  return `${name} has not answered${since === null ? "" : ` for ${texts.duration(at - since)}`}.`;
}

function unledHealth({ nodes, voters, quorum, links }: Condition): Health {
  const answering = nodes.filter(({ isVoter, status }) => isVoter && status !== null);
  const silent = nodes.filter(({ isVoter, status }) => isVoter && status === null).map(({ id }) => id);
  const numbers = `${String(answering.length)} of ${String(voters.length)} nodes ${answering.length === 1 ? "answers" : "answer"}, ${String(quorum)} are needed`;
  if (answering.length < quorum) {
    const paused = nodes.some(({ state }) => state === "paused");
    const cure = `${paused ? "Resume" : "Start"} ${texts.nodes(silent, "or")}.`;
    return {
      level: "bad",
      verdict: "Stopped: no quorum",
      sentence: `${numbers}. Nothing can be written or safely read. ${cure}`,
    };
  }
  if (!hasConnectedQuorum(answering, links, quorum)) {
    return {
      level: "bad",
      verdict: "Stopped: cut apart",
      sentence: "No majority of the nodes can reach each other, so none can lead. Heal the links.",
    };
  }
  const candidate = answering.find(({ state }) => state === "candidate");
  const who =
    candidate === undefined
      ? "The nodes wait for the old leader to be missed."
      : `Node ${String(candidate.id)} wants to lead and needs ${String(quorum)} of ${String(voters.length)} votes.`;
  return { level: "warn", verdict: "Electing a leader", sentence: `${who} Writes wait.` };
}

/** Whether some node reaches enough others to win an election. */
function hasConnectedQuorum(answering: readonly NodeView[], links: readonly LinkView[], quorum: number): boolean {
  const isCut = (a: number, b: number): boolean =>
    links.some((link) => link.isCut && [link.a, link.b].includes(a) && [link.a, link.b].includes(b));
  return answering.some(
    ({ id }) => answering.filter((other) => other.id === id || !isCut(id, other.id)).length >= quorum,
  );
}
