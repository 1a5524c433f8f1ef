/**
 * Keeps a change of the cluster's members from taking the majority of a space. The voters of spaces follow those of the cluster a moment
 * later, and nodes that left the cluster cannot learn whom a space wants: one of its voters has to stay, and nodes may be stopped only
 * when the spaces do without them.
 */
import { ProaError } from "../../lib/errors.ts";
import { sleep } from "../../lib/sleep.ts";
import type { MembershipRequest, NodeService } from "../../node/mod.ts";
import type { NodeId } from "../../raft/mod.ts";
import { type Call, remainingMs } from "../call.ts";
import { groupZero } from "../group.ts";

/** How often it is looked whether the spaces have followed. Milliseconds. */
const lookMs = 100;

/** Waits until every space outlives the change; throws MEMBERSHIP_REFUSED where it would not, or does not in time. */
export async function awaitSpacesBefore(call: Call, request: MembershipRequest): Promise<void> {
  const { node } = call.context;
  const { voters } = node.status(groupZero).members;
  const leaving = leavingBy(request, voters);
  if (leaving.length === 0 || node.spaces.list.length === 0) return;
  refusePinned(node, leaving);
  if (node.view(groupZero).role !== "leader") return; // the leader looks
  refuseTooMany(node, { leaving, voters });
  for (;;) {
    const needy = node.spaces.list.find(({ id }) => node.hosts(id) && !outlives(votersOf(node, id), leaving));
    if (needy === undefined) return;
    if (remainingMs(call) <= lookMs) {
      throw refusal(`the space ${needy.name} has not followed an earlier change yet`, "try again in a moment", false);
    }
    await sleep(lookMs);
  }
}

/** Waits until the nodes that left vote in no space any more, as far as this node sees and the time of the request allows. */
export async function awaitSpacesAfter(call: Call, leaving: readonly NodeId[]): Promise<void> {
  const { node } = call.context;
  if (leaving.length === 0 || leaving.includes(node.id)) return;
  const isNeeded = (): boolean =>
    node.spaces.list.some(({ id }) => node.hosts(id) && votersOf(node, id).some((voter) => leaving.includes(voter)));
  while (isNeeded() && remainingMs(call) > 2 * lookMs) await sleep(lookMs);
}

function leavingBy(request: MembershipRequest, voters: readonly NodeId[]): readonly NodeId[] {
  if (request.kind === "remove") return [request.id];
  return request.kind === "set" ? voters.filter((id) => !request.voters.includes(id)) : [];
}

function votersOf(node: NodeService, group: number): readonly NodeId[] {
  return node.status(group).members.voters;
}

/** Whether a majority stays; of two voters one will do, which the other helps until it is let go. */
function outlives(voters: readonly NodeId[], leaving: readonly NodeId[]): boolean {
  const staying = voters.filter((id) => !leaving.includes(id)).length;
  return 2 * staying > voters.length || (voters.length === 2 && staying === 1);
}

/** A space that names its voters would be left with one that is gone: others are to be named first. */
function refusePinned({ spaces }: NodeService, leaving: readonly NodeId[]): void {
  for (const { name, voters } of spaces.list) {
    const id = voters?.find((voter) => leaving.includes(voter));
    if (id === undefined) continue;
    const hint = `name others first: proa space set ${name} --voters …, or all for those of the cluster`;
    throw refusal(`node ${id} is a voter of the space ${name}`, hint);
  }
}

function refuseTooMany(
  node: NodeService,
  { leaving, voters }: { readonly leaving: readonly NodeId[]; readonly voters: readonly NodeId[] },
): void {
  const following = node.spaces.list.find((space) => space.voters === null);
  if (following === undefined) return;
  if (!outlives(voters, leaving)) {
    const hint = "let fewer than half of the voters leave at a time, and add the new ones before";
    throw refusal(`the space ${following.name} would lose its majority`, hint);
  }
  if (voters.length === 2 && leaving.includes(node.id)) {
    const other = voters.find((id) => id !== node.id) ?? 0;
    throw refusal(
      `the space ${following.name} needs node ${node.id} until another leads`,
      `first: proa leader transfer --to ${other}`,
    );
  }
}

function refusal(reason: string, hint: string, final = true): ProaError {
  return new ProaError("MEMBERSHIP_REFUSED", `Cannot change the members: ${reason}`, { hint, final });
}
