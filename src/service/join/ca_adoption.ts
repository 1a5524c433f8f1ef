/**
 * How far each member has followed a rotation of the CA. A member first records that it has new certificates. Once all
 * members have, it stops accepting the old CA for nodes, and records its adoption. The old CA ends only after that.
 * "Rotation of the CA" in docs/internals/design.md has the invariant.
 */
import { memberIds } from "../../api/cluster_view.ts";
import type { NodeId } from "../../raft/mod.ts";
import type { NodeService } from "../../store/groups/mod.ts";
import type { RecordChange } from "../../wire/mod.ts";
import type { ServiceContext } from "../context.ts";
import { groupZero } from "../group.ts";
import { type Rotation, rotationIn } from "./join_records.ts";
import {
  adoptionRecord,
  certificateRecord,
  hasAdopted,
  hasCertificate,
  isRecorded,
  revisionOfCa,
} from "./adoption_records.ts";

/** A forced rotation waits this long for all members, so that it does not leave out a running member. */
const forceDelayMs = 2000;

const startsInFlight = new WeakMap<NodeService, number>();

/**
 * Keeps `node` from adopting a new CA while it has not answered the request that starts the rotation. The rotation cannot
 * end without this node, and so cannot close the connections of that request.
 */
export function holdAdoption(node: NodeService): Disposable {
  const add = (count: number): void => void startsInFlight.set(node, (startsInFlight.get(node) ?? 0) + count);
  add(1);
  return { [Symbol.dispose]: () => add(-1) };
}

export function isAdoptionHeld(node: NodeService): boolean {
  return (startsInFlight.get(node) ?? 0) > 0;
}

/** Whether a rotation is in progress, and no peer that it waits for still needs a certificate of the old CA. */
export function isOldCaSuperseded(context: ServiceContext): boolean {
  const { node } = context;
  const { records } = node;
  if (rotationIn(records) === null) return false;
  const members = membersOf(node);
  // A member that has joined since the first adoption got its first certificate from the new CA.
  if (members.some((id) => hasAdopted(records, id) && isRecorded(records, certificateRecord(id)))) return true;
  const lacking = members.filter((id) => id !== node.id && !hasCertificate(records, id));
  return mayLeaveOut(context, lacking);
}

/** The records that this node has yet to change, once its files and connections follow the applied CA. */
export function adoptionChanges({ id, records }: NodeService, isSuperseded: boolean): readonly RecordChange[] {
  const value = revisionOfCa(records);
  if (rotationIn(records) === null) return hasAdopted(records, id) ? [] : [{ name: adoptionRecord(id), value }];
  return [
    { name: certificateRecord(id), value },
    { name: adoptionRecord(id), value: isSuperseded ? value : null },
  ].filter((change) => (records.get(change.name)?.value ?? null) !== change.value);
}

/** The members that have not confirmed the last step of a rotation. */
export function membersToAdopt(node: NodeService): readonly NodeId[] {
  return membersOf(node).filter((id) => !hasAdopted(node.records, id));
}

/** Whether the rotation may continue without the members `missing`. Every space must keep a majority. */
export function mayLeaveOut({ node, platform }: ServiceContext, missing: readonly NodeId[]): boolean {
  if (missing.length === 0) return true;
  const rotation = rotationIn(node.records);
  if (rotation?.isForced !== true || platform.wallTime() < dueAt(rotation) + forceDelayMs) return false;
  const { voters, outgoing } = node.status(groupZero).members;
  return [voters, outgoing, ...node.spaces.list.map((space) => space.voters ?? [])].every(
    (group) => group.length === 0 || 2 * group.filter((id) => !missing.includes(id)).length > group.length,
  );
}

/** Whether a rotation is in progress that has reached its deadline, or that its clients have released. */
export function isEndDue({ node, platform }: ServiceContext): boolean {
  const rotation = rotationIn(node.records);
  return rotation !== null && platform.wallTime() >= dueAt(rotation);
}

function dueAt({ endsAt, releasedAt }: Rotation): number {
  return Math.min(endsAt ?? Infinity, releasedAt ?? Infinity);
}

function membersOf(node: NodeService): readonly NodeId[] {
  return memberIds(node.status(groupZero).members);
}
