/** Interprets the records of a deployed prefix: which deployment is in effect, and which was before it. Pure. */
import { compareBytes, prefixEnd } from "../../lib/bytes/key_order.ts";
import { jsonBytes } from "../../lib/text/key_text.ts";
import { timeText } from "../../lib/time/moment.ts";
import {
  type DeploymentOperation,
  type DeploymentsResponse,
  type KeyRange,
  restoresNone,
  type StoredDeployment,
} from "../../wire/mod.ts";
import { isOwnerAt } from "../apply/owners.ts";

/** A prefix with its deployments and rollbacks, newest first. */
export type DeployedPrefix = DeploymentsResponse["prefixes"][number];

/**
 * `current`: the deployment is in effect. `rolled_back`: a rollback or an undo has ended it. `superseded`: a newer deployment
 * has ended it.
 */
export type DeploymentStatus = "current" | "rolled_back" | "superseded";

export type ListedDeployment = StoredDeployment & { readonly prefix: Uint8Array; readonly status: DeploymentStatus };

/** The kept deployments of all prefixes without the rollbacks, newest first. */
export function listDeployments(prefixes: readonly DeployedPrefix[]): readonly ListedDeployment[] {
  const listed = prefixes.flatMap(({ prefix, deployments }) => {
    const statuses = new Map<number, DeploymentStatus>();
    for (const [at, { number }] of deployments.entries()) {
      const next = deployments[at - 1];
      statuses.getOrInsert(number, next === undefined ? "current" : next.isRollback ? "rolled_back" : "superseded");
    }
    return deployments
      .filter(({ isRollback }) => !isRollback)
      .map((one) => ({ ...one, prefix, status: statuses.get(one.number) ?? "superseded" }));
  });
  return listed.sort((a, b) => b.revision - a.revision);
}

/** The fields of a deployment in the HTTP API and the CLI. */
export function deploymentJson(deployment: ListedDeployment) {
  const { prefix, number, status, check } = deployment;
  const failure = check === "failed" && { check_failed: true };
  return { ...jsonBytes("prefix", prefix), number, status, ...failure, ...recordJson(deployment) };
}

/** The fields that a deployment and a rollback have in common. */
export function recordJson({ revision, second, author, message }: StoredDeployment) {
  return {
    revision,
    ...(second !== null && { time: timeText(1000 * second) }),
    author: author || null,
    ...(message !== "" && { message }),
  };
}

/** The deployment with this number; null if it is not kept. */
export function numbered({ deployments }: DeployedPrefix, number: number | null): StoredDeployment | null {
  return deployments.find((one) => !one.isRollback && one.number === number) ?? null;
}

/** The number of the deployment that was in effect at `revision`; null for none, and before the oldest record. */
export function numberAt({ deployments }: DeployedPrefix, revision = Infinity): number | null {
  return deployments.find((one) => one.revision <= revision)?.number || null;
}

/**
 * The number of the deployment that the one in effect has replaced. It need not be the next lower number, so going back
 * skips a deployment that was undone. It also skips one that has failed its check, but was replaced before its undo.
 */
export function previousNumber(deployed: DeployedPrefix): number | null {
  let later = numbered(deployed, numberAt(deployed));
  while (later !== null) {
    const number = numberAt(deployed, later.revision - 1);
    later = numbered(deployed, number);
    if (later?.check !== "failed") return number;
  }
  return null;
}

/** The deployment that a revert of `range` from the revision `until` back to `from` puts into effect, if it changes that. */
export function restoredBy(
  prefixes: readonly DeployedPrefix[],
  range: KeyRange,
  { from, until }: { readonly from: number; readonly until: number },
): Omit<DeploymentOperation, "undoneTo"> | null {
  const deployed = prefixes.find(({ prefix }) => compareBytes(prefix, range.start) === 0 && endsAt(prefix, range.end));
  // Such a revert keeps the changes of the newer deployments.
  if (deployed === undefined || numberAt(deployed, until) !== numberAt(deployed)) return null;
  const number = numberAt(deployed, from);
  // The undo of the delete of a prefix makes that prefix an owner again.
  const isRevived = number !== null && isOwnerAt(deployed, from) && !isOwnerAt(deployed, until) && !isOwnerAt(deployed);
  return number === numberAt(deployed) && !isRevived
    ? null
    : { prefix: deployed.prefix, restores: number ?? restoresNone };
}

function endsAt(prefix: Uint8Array, end: Uint8Array | null): boolean {
  const own = prefixEnd(prefix);
  return own === null || end === null ? own === end : compareBytes(own, end) === 0;
}
