/** Finds out the committed voters of every space from its leader, and waits for spaces to follow a change. */
import { detach } from "../../net/http/failure_boundary.ts";
import { pathInSpace } from "../../client/space_path.ts";
import { isRecord } from "../../lib/json.ts";
import { sleep } from "../../lib/sleep.ts";
import type { NodeService, SpaceVoters } from "../../store/groups/mod.ts";
import type { GroupId, NodeId, Server } from "../../raft/mod.ts";
import type { Space } from "../../wire/mod.ts";
import { type Call, remainingMs } from "../call.ts";
import { groupZero } from "../group.ts";
import { nodeTimeoutMs } from "../limits.ts";

/** The pause between two surveys. */
export const surveyPauseMs = 50;

/** The voters of the spaces that this node leads. */
export function ownSpaceVoters(node: NodeService): Promise<SpaceVoters> {
  return new Promise((resolve) => node.confirmSpaceVoters(resolve));
}

/** Asks all nodes. Resolves as soon as all of `spaces` are confirmed, and within a third of the remaining time. */
export function surveySpaceVoters(call: Call, spaces = call.context.node.spaces.list): Promise<SpaceVoters> {
  const { node, clock } = call.context;
  const timeoutMs = remainingMs(call) / 3;
  const confirmed = new Map<GroupId, readonly NodeId[]>();
  const peers = node.servers.filter(({ id }) => id !== node.id);
  const reports = [ownSpaceVoters(node), ...peers.map((peer) => reportOf(call, peer, timeoutMs))];
  return new Promise((resolve) => {
    const cancel = clock.at(clock.now() + timeoutMs, () => resolve(new Map(confirmed)));
    let waiting = reports.length;
    const add = (report: SpaceVoters): void => {
      for (const [group, voters] of report) confirmed.set(group, voters);
      if (--waiting > 0 && !spaces.every(({ id }) => confirmed.has(id))) return;
      cancel();
      resolve(new Map(confirmed));
    };
    for (const report of reports) detach(report.then(add));
  });
}

/** Waits until the selected spaces have the voters that they should have. Returns the names of those that do not in time. */
export async function awaitSpaceVoters(call: Call, isSelected: (space: Space) => boolean): Promise<readonly string[]> {
  const { node, clock, router } = call.context;
  const deadline = clock.now() + nodeTimeoutMs(remainingMs(call));
  const settled = new Set<GroupId>();
  const pending = (): readonly Space[] => node.spaces.list.filter((one) => isSelected(one) && !settled.has(one.id));
  while (pending().length > 0 && clock.now() < deadline && !router.isStopping) {
    const confirmed = await surveySpaceVoters(call, pending());
    const { voters } = node.status(groupZero).members;
    for (const space of pending())
      if (confirmed.get(space.id)?.join() === (space.voters ?? voters).join()) settled.add(space.id);
    if (pending().length > 0) await sleep(surveyPauseMs);
  }
  return pending().map(({ name }) => name);
}

async function reportOf({ context: { router } }: Call, peer: Server, timeoutMs: number): Promise<SpaceVoters> {
  const get = (path: string): Promise<unknown> => router.http.get(peer, path, timeoutMs);
  const report = await get("/v1/members?spaces=led");
  if (report !== null) return new Map(spacesIn(report).flatMap(({ id, voters }) => entryOf(id, voters)));
  // Builds before feature level 4 cannot confirm their spaces. Their status is the best evidence available.
  const own = await get("/api/status");
  const level = isRecord(own) && isRecord(own["level"]) ? own["level"]["known"] : null;
  if (typeof level !== "number" || level >= 4) return new Map();
  const entries = [];
  for (const { id, name } of spacesIn(await get("/v1/spaces")).filter(({ leader }) => leader === peer.id)) {
    const status = await get(pathInSpace("/api/status", String(name)));
    const members = isRecord(status) && status["role"] === "leader" ? status["members"] : null;
    if (isRecord(members) && Array.isArray(members["outgoing"]) && members["outgoing"].length === 0)
      entries.push(...entryOf(id, members["voters"]));
  }
  return new Map(entries);
}

function spacesIn(json: unknown): readonly Readonly<Record<string, unknown>>[] {
  return isRecord(json) && Array.isArray(json["spaces"]) ? json["spaces"].filter(isRecord) : [];
}

function entryOf(id: unknown, voters: unknown): readonly (readonly [GroupId, readonly NodeId[]])[] {
  return typeof id === "number" && Array.isArray(voters) ? [[id, voters.map(Number)]] : [];
}
