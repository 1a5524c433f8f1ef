/** Whether the cluster has a quorum, and how many more failures it tolerates. */
import { isLoopbackName, parseHost } from "../../lib/addresses/hosts.ts";
import { type Hint, proa, type ProaError } from "../../lib/errors.ts";
import { type NodeRow, recoveredText, stallOf } from "../../api/cluster_view.ts";
import { spacesText } from "../../api/status_notes.ts";
import { isReplica } from "../../api/node_status.ts";
import type { Examination } from "../examination.ts";
import type { Finding, Fix } from "../finding.ts";
import {
  kernelLogCommand,
  processCommand,
  recoverCommand,
  restartCommandWith,
  startCommand,
  stopOldNodeCommand,
  unusedId,
} from "../fixes.ts";
import { durationText } from "../../lib/time/duration.ts";
import { joinCommand } from "../../lib/text/shell_quote.ts";

const check = "quorum";
const common = { check, here: false } as const;

export function quorumFindings(examination: Examination): readonly Finding[] {
  const { view, reports, authority } = examination;
  if (reports.length === 0) return [noResponseFinding(examination)];
  if (view.health === "conflict") return conflictFindings(examination);
  const voters = [...(authority?.members.voters ?? []), ...(authority?.members.outgoing ?? [])];
  const missing = view.nodes.filter(({ id, state }) => voters.includes(id) && isMissing(state));
  return [
    ...votersFinding(examination, missing),
    ...view.nodes
      .filter(({ id, state }) => !voters.includes(id) && isMissing(state))
      .map((node) => missingLearnerFinding(examination, node)),
  ];
}

function votersFinding(examination: Examination, missing: readonly NodeRow[]): readonly Finding[] {
  const { view, spare } = examination;
  const { quorum, voters, voters_active: active } = view;
  const nodes = missing.map(({ id }) => id);
  const reasons = missing.map((node) => `node ${node.id} ${reasonOf(examination, node)}`).join("; ");
  const fix = fixForMissing(examination, missing);
  const follower = examination.isDemo
    ? undefined
    : examination.reports.find(({ leader }) => nodes.includes(leader ?? 0));
  const hiddenLeader = missing.find(({ id }) => id === follower?.leader);
  if (spare < 0 && hiddenLeader?.state === "unreachable" && tlsErrorOf(examination, hiddenLeader) === undefined) {
    const proof = `node ${follower?.node_id} follows the leader, node ${hiddenLeader.id}, so the cluster has a quorum`;
    const message = `${proof}; but ${reasons}; open the client ports`;
    return [{ ...common, severity: "critical", nodes, message, command: probeCommand(hiddenLeader.service) }];
  }
  if (spare < 0) {
    const message = `no quorum: ${active} of ${voters} voters are active, and ${quorum} are needed to read and write; ${reasons}`;
    return [{ ...common, severity: "critical", nodes, message, ...fix }, ...recoveryAdvice(examination, missing)];
  }
  const waiting = examination.reports.filter(({ refill }) => refill !== undefined).map(({ node_id: id }) => id);
  if (view.leader === null && waiting.length > 0 && missing.length > 0) {
    const message = `no leader: node ${waiting.join(" and node ")} cannot vote yet, and ${reasons}`;
    return [{ ...common, severity: "critical", nodes, message, ...fix }];
  }
  if (view.leader === null && waiting.length > 0) return []; // the alarms of those nodes are the cause
  if (view.leader === null) {
    const message =
      "no leader: a majority responds but has not elected one; check that the nodes reach each other's peer ports";
    return [{ ...common, severity: "critical", nodes: [], message, command: proa`cluster status --watch` }];
  }
  if (missing.length > 0) {
    const next = spare === 0 ? "one more failure stops the cluster" : `${spare} more may fail`;
    return [{ ...common, severity: "warning", nodes, message: `${reasons}; ${next}`, ...fix }];
  }
  return voters < 3 ? [tooFewVotersFinding(examination)] : [];
}

/** Only for nodes that may be gone: recovering while they still run would split the cluster. */
function recoveryAdvice(examination: Examination, missing: readonly NodeRow[]): readonly Finding[] {
  const mayRun = (node: NodeRow): boolean =>
    node.state !== "unreachable" || tlsErrorOf(examination, node) !== undefined;
  if (examination.isDemo || wasRecovered(examination) || missing.every(mayRun)) return [];
  const message =
    "only if the majority is lost permanently, create a new cluster from a surviving node, which may lose writes";
  return [
    { ...common, severity: "advice", nodes: [], message, command: recoverCommand, runsOn: soleSurvivor(examination) },
  ];
}

/** Among several survivors the operator must choose, as docs/operating/recovery.md describes. */
function soleSurvivor({ reports }: Examination): readonly number[] {
  return reports.length === 1 ? reports.map(({ node_id }) => node_id) : [];
}

/** Whether a recovered node runs beside this cluster. Its old nodes must then be stopped, not repaired. */
function wasRecovered({ silent }: Examination): boolean {
  return silent.some(({ isRecovered }) => isRecovered === true);
}

function tlsErrorOf({ silent }: Examination, { service }: NodeRow): ProaError | undefined {
  return silent.find(({ endpoint }) => endpoint === service)?.rejection;
}

/** Fewer than three voters are configured. One voter may be intended; two are less available than one. */
function tooFewVotersFinding(examination: Examination): Finding {
  const { voters } = examination.view;
  const message =
    voters === 1
      ? "the cluster has one voter: it tolerates no failure; three voters tolerate one"
      : "the cluster has two voters: it stops when either fails; three voters tolerate one failure";
  return {
    ...common,
    severity: voters === 1 ? "advice" : "warning",
    nodes: [],
    message,
    command: growCommand(examination),
  };
}

/** How a node is added depends on whether the cluster has its own CA, which only an administrator can see. */
export const askAdministrator = "ask a user with the role root to run the doctor, which then prints the command";

/** The command that adds a voter. */
export function growCommand(examination: Examination): Hint {
  const { reports, isManaged, isDemo, isRoot, view, authority } = examination;
  const learner = view.nodes.find(
    ({ id, state }) =>
      authority?.members.learners.includes(id) === true && !isMissing(state) && state !== "out_of_service",
  );
  if (learner !== undefined) return proa`cluster promote ${learner.id}`;
  if (!isRoot) return askAdministrator;
  const join = `on a new host: ${joinCommand("TOKEN", ["HOST"])}`;
  if (isManaged) return [proa`token create`, `; ${join}`];
  const id = unusedId(reports);
  const address = reports[0]?.servers[0]?.replicate ?? "";
  // A node that was started without flags is node 1, has never had peers, and is unreachable from other hosts.
  if (id === 2 && !isDemo && !reports.some(isReplica) && isLoopbackName(parseHost(address)?.name ?? ""))
    return [...restartCommandWith(examination, 1, { flags: ["--init", "--advertise", "HOST"] }), `; ${join}`];
  return proa`cluster add ${id} HOST:PORT`;
}

function isMissing(state: NodeRow["state"]): boolean {
  return state === "unreachable" || state === "cut_off" || state === "replicating" || state === "stalled";
}

function reasonOf(examination: Examination, node: NodeRow): string {
  const { silent } = examination;
  const { state, service } = node;
  const tlsError = tlsErrorOf(examination, node);
  if (tlsError !== undefined) return `runs, but fails the TLS handshake (${tlsError.message})`;
  const stall = state === "stalled" ? stallOf(node.id, examination.reports) : null;
  if (stall !== null)
    return `runs, but its disk is stalled and has completed no write for ${durationText(stall.stalled_ms, "rounded")}`;
  if (state === "cut_off") return "responds to clients but not to the leader";
  const recovered = recoveredText(node, silent);
  if (recovered !== null) return recovered;
  const { reason, statusError } = silent.find(({ endpoint }) => endpoint === service) ?? {};
  if (statusError) return `runs at ${service}, but does not give its status (${statusError.message})`;
  return `does not respond at ${service}${reason === undefined ? "" : ` (${reason})`}`;
}

function missingLearnerFinding(examination: Examination, node: NodeRow): Finding {
  const names = examination.spaces.filter(({ voters }) => voters.includes(node.id)).map(({ name }) => name);
  const role = names.length === 0 ? "does not vote" : `votes only in ${spacesText(names)}`;
  const message = `node ${node.id}, which ${role}, ${reasonOf(examination, node)}`;
  return { ...common, severity: "warning", nodes: [node.id], message, ...fixForMissing(examination, [node]) };
}

function fixForMissing(examination: Examination, nodes: readonly NodeRow[]): Fix {
  const { reports, silent, view } = examination;
  if (wasRecovered(examination)) {
    const old = view.nodes.filter((node) => recoveredText(node, silent) === null);
    return { command: stopOldNodeCommand, runsOn: idsOf(old) };
  }
  const missing = nodes.filter(({ state }) => state !== "stalled");
  if (missing.length === 0) return { command: kernelLogCommand, runsOn: idsOf(nodes) };
  const untrusted = missing.find((node) => tlsErrorOf(examination, node) !== undefined);
  if (untrusted !== undefined) return { command: proa`cert show ${untrusted.service}` };
  const areAllCutOff = missing.every(({ state }) => state === "cut_off");
  if (examination.isDemo) {
    const isFaultInjected = areAllCutOff || missing.some((node) => isUnresponsive(examination, node));
    return { command: isFaultInjected ? proa`demo heal` : proa`demo up` };
  }
  const [first] = missing;
  if (missing.every(({ state }) => state === "replicating")) return { command: probeCommand(first?.service) };
  if (areAllCutOff) {
    const server = reports[0]?.servers.find(({ id }) => id === first?.id);
    return { command: probeCommand(server?.replicate), runsOn: view.leader === null ? [] : [view.leader] };
  }
  const unreachable = missing.filter(({ state }) => state === "unreachable");
  const failures = silent.filter(({ endpoint }) => unreachable.some(({ service }) => service === endpoint));
  return { command: fixForSilent(examination, failures), runsOn: idsOf(unreachable) };
}

function idsOf(nodes: readonly NodeRow[]): readonly number[] {
  return nodes.map(({ id }) => id);
}

/** The host of a stopped node refuses connections. After a timeout, the process may run and wait for its disk. */
function fixForSilent(examination: Examination, failures: Examination["silent"]): Hint {
  const mayRun = !examination.isDemo && failures.length > 0 && failures.every(({ cause }) => cause === "timeout");
  return mayRun ? processCommand : startCommand(examination);
}

/** For a node that runs: the fault is in the network. */
function probeCommand(address = ""): string {
  const [, host = "HOST", port = "PORT"] = /^(.*):(\d+)$/.exec(address) ?? [];
  return `nc -vz ${host} ${port}`;
}

/** Whether the node accepts connections but does not respond, like a paused process. */
function isUnresponsive({ silent }: Examination, { service }: NodeRow): boolean {
  return silent.some(({ endpoint, isDown }) => endpoint === service && isDown !== true);
}

function noResponseFinding(examination: Examination): Finding {
  const { silent } = examination;
  const reasons = silent.map(({ endpoint, reason }) => `${endpoint}: ${reason}`).join("; ");
  const down = silent.filter(({ statusError }) => !statusError);
  const message = `${down.length === silent.length ? "no node responds" : "no node gives its status"} (${reasons})`;
  return {
    ...common,
    severity: "critical",
    nodes: [],
    message,
    command: fixForSilent(examination, down),
  };
}

function conflictFindings({ view, reports }: Examination): readonly Finding[] {
  return view.problems.map((message) => ({
    ...common,
    severity: "critical",
    nodes: reports.map(({ node_id }) => node_id),
    message,
    command: proa`node status -e ${view.nodes[0]?.service ?? "HOST:PORT"}`,
  }));
}
