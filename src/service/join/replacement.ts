/** Replaces a member that lost its disk. Its votes are gone (rule P13), so the host returns under a new id. */
import type { Json } from "../../api/types.ts";
import { ProaError } from "../../lib/errors.ts";
import type { Server } from "../../raft/mod.ts";
import type { Call } from "../call.ts";
import { statusOfMembers } from "../cluster/member_statuses.ts";
import { changeMembers } from "../cluster/members.ts";
import { spacesNamed } from "../cluster/membership_errors.ts";
import { changeRecords, newestRecords } from "../cluster/records.ts";
import { groupZero } from "../group.ts";
import { changeSpace } from "../spaces/space_changes.ts";
import { surveySpaceVoters } from "../spaces/space_voters.ts";
import { inheritedSpaces, replacementRecordPrefix } from "./join_records.ts";

/** Removes the member at these addresses, if there is one. Refuses if it is running. */
export async function removeFormerMember(
  call: Call,
  { replicate, service }: Omit<Server, "id">,
): Promise<Pick<Json<"joinGrant">, "replaces" | "unverified">> {
  const { node } = call.context;
  const former = node.servers.find((server) => server.replicate.toLowerCase() === replicate)?.id;
  if (former === undefined) return { replaces: null };
  if (await isRunning(call, former)) {
    throw new ProaError(
      "MEMBERSHIP_REFUSED",
      `Cannot join as ${replicate}: node ${former} is running at that address`,
      {
        hint: "give this host its own address with --advertise",
      },
    );
  }
  await requireSpaceQuorums(call, former);
  const pinned = node.spaces.list.filter(({ voters }) => voters?.includes(former) === true);
  const spaces = new Set([...(inheritedSpaces(node.records, service) ?? []), ...pinned.map(({ id }) => id)]);
  await changeRecords(call, [{ name: replacementRecordPrefix + service, value: JSON.stringify([...spaces]) }]);
  for (const { name, voters } of pinned)
    await changeSpace(call, name, { voters: voters?.filter((id) => id !== former) });
  const { unverified } = await changeMembers(call, { request: { kind: "remove", id: former }, plan: false });
  return { replaces: former, ...(unverified && { unverified }) };
}

/** Runs before any change, because the old disk may be the only way to bring back a space that has no quorum. */
async function requireSpaceQuorums(call: Call, former: number): Promise<void> {
  const spaces = call.context.node.spaces.list;
  let lost = spaces.filter(({ voters }) => voters !== null && voters.length < 3 && voters.includes(former));
  if (lost.length === 0) {
    const confirmed = await surveySpaceVoters(call);
    lost = spaces.filter(({ id }) => !confirmed.has(id));
  }
  if (lost.length === 0) return;
  // The joining host logs only the message while it waits, so the remedy is part of it.
  throw new ProaError(
    "MEMBERSHIP_REFUSED",
    `Cannot replace node ${former} yet: no quorum in ${spacesNamed(lost.map(({ name }) => name))}. ` +
      "Start the missing voters on their data, or give the space up: see proa help space rm",
  );
}

/** Adds this node to the spaces that listed its predecessor at `service` as a voter. Safe to repeat. */
export async function finishReplacement(call: Call, service: string): Promise<void> {
  const { node } = call.context;
  for (const id of inheritedSpaces(await newestRecords(call), service) ?? []) {
    const space = node.spaces.byId(id);
    if (space?.voters?.includes(node.id) === false)
      await changeSpace(call, space.name, { voters: [...space.voters, node.id] });
  }
  await changeRecords(call, [{ name: replacementRecordPrefix + service, value: null }]);
}

/** A new leader has not heard from all peers yet, so the service port is checked as well. */
async function isRunning(call: Call, member: number): Promise<boolean> {
  const { node } = call.context;
  if (member === node.id || node.status(groupZero).peers.some(({ id, active }) => id === member && active)) return true;
  return (await statusOfMembers(call)).some(({ id, status }) => id === member && status !== null);
}
