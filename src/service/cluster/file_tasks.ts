/**
 * Runs a scrub or an erasure on several nodes. Both can outlast a request, so each has an id under which the caller
 * continues to wait.
 */
import { requestOf } from "../../api/build_request.ts";
import type { Json } from "../../api/types.ts";
import { written } from "../../lib/bytes/byte_writer.ts";
import { nullIfFailed } from "../../lib/errors.ts";
import { within } from "../../lib/async/sleep.ts";
import type { NodeId } from "../../raft/mod.ts";
import { memberIds } from "../../api/cluster_view.ts";
import { catchInternalErrors } from "../../net/http/failure_boundary.ts";
import { randomHex } from "../../runtime/platform.ts";
import { readResult, writeErase, writeEvict } from "../../wire/mod.ts";
import { awaitApplied, type Call, remainingMs, submit, submitHere } from "../call.ts";
import { groupZero } from "../group.ts";
import { nodeTimeoutMs } from "../limits.ts";
import { operation, requireLeader } from "../operation.ts";

type ErasureTask = Json<"erasureTask">;
type TaskResult = Json<"fileTaskResult">;
type NodeResult = TaskResult["nodes"][number];

/** A member that Raft reports as inactive is probably down. */
const inactiveTimeoutMs = 1000;
const unrepaired = "corrupt data is not repaired";

export const scrubNodes = operation<Json<"scrubTask">, TaskResult>({
  action: "scrub",
  need: "root",
  async run(call, { id = newTaskId(call), local = false, recent = false }) {
    const { node } = call.context;
    return {
      nodes: await scrubOn(call, local ? [node.id] : memberIds(node.status(groupZero).members), { id, recent }),
    };
  },
});

/**
 * Scrubs the members that will remain after a removal, while those that leave can still supply values (rule V8). Returns
 * the members that may have a corrupt copy, and those for which a recent pass was accepted. Waits for a third of the
 * remaining time, because the removal needs the rest.
 */
export async function verifyRemaining(
  call: Call,
  remaining: readonly NodeId[],
): Promise<Pick<Json<"memberChangeResult">, "unverified" | "recent_scrubs">> {
  const deadline = call.context.clock.now() + remainingMs(call) / 3;
  const results = await scrubOn({ ...call, deadline }, remaining, { id: newTaskId(call), recent: true });
  const corrupt = call.context.node.health
    .status()
    .alarms.flatMap(({ kind, node }) => (kind === "CORRUPT" ? node : []));
  const unverified = results.flatMap(({ id, state, reason, bypasses_cache }) => {
    if (state === "done" && bypasses_cache !== true)
      return { id, reason: "the scrub cannot bypass the page cache", reads_cache: true };
    // A scrub that has found a value without an intact copy still waits for the members that are down.
    const delay = corrupt.includes(id) ? unrepaired : "the scrub has not finished in time";
    return state === "done" ? [] : { id, reason: reason ?? delay };
  });
  const recent = results.flatMap(({ id, age_ms }) =>
    age_ms === undefined || unverified.some((member) => member.id === id) ? [] : { id, age_ms },
  );
  return { ...(unverified.length > 0 && { unverified }), ...(recent.length > 0 && { recent_scrubs: recent }) };
}

function scrubOn(
  call: Call,
  ids: readonly NodeId[],
  { id, recent }: { readonly id: string; readonly recent: boolean },
): Promise<readonly NodeResult[]> {
  const { node } = call.context;
  return onNodes(call, ids, { route: "POST /v1/scrub", id, recent }, (done) =>
    node.integrity.scrub(
      id,
      (pass, facts) =>
        done({
          ...(pass.unrepaired === 0 ? { state: "done" } : { state: "failed", reason: unrepaired }),
          pass,
          ...facts,
        }),
      { acceptsRecent: recent },
    ),
  );
}

/** The caller compacts the history first. */
export function eraseDeleted(
  call: Call,
  { id = newTaskId(call), local = false, revision }: ErasureTask,
): Promise<TaskResult> {
  return local ? eraseHere(call, id) : eraseEverywhere(call, { id, revision });
}

const eraseEverywhere = operation<{ readonly id: string; readonly revision: number | undefined }, TaskResult>({
  action: "erase",
  need: "root",
  audit: () => ({ event: "erase" }),
  forward: (body) => requestOf("POST /v1/erase", { body }),
  async run(call, { id, revision }) {
    const { node, group } = call.context;
    requireLeader(call);
    if (!node.integrity.hasErasure(group, id)) {
      await awaitApplied(call);
      await eraseKeptRecords(call, revision);
      // The stored response of a transaction holds the values that it has read.
      await submitHere(call, written(writeEvict, node.lastStoredResponse(group)), readResult);
    }
    return { nodes: await eraseOn(call, memberIds(node.status(group).members), id) };
  },
});

const eraseHere = operation<string, TaskResult>({
  action: "erase",
  need: "root",
  async run(call, id) {
    const { node, group } = call.context;
    if (!node.integrity.hasErasure(group, id)) await awaitApplied(call); // the compaction may not have arrived yet
    return { nodes: await eraseOn(call, [node.id], id) };
  },
});

/**
 * Erases on this node, for etcd's Defragment. That call needs no quorum and has always succeeded, so the erasure continues
 * in the background after half of the remaining time, and only logs a failure. It is routine maintenance, so the kept
 * deployments stay.
 */
export async function eraseIfPossible(call: Call): Promise<void> {
  const { node, group, clock } = call.context;
  if (!node.hosts(group)) return;
  const deadline = clock.now() + remainingMs(call) / 2;
  await awaitApplied({ ...call, deadline: Math.min(deadline, clock.now() + inactiveTimeoutMs) }).catch(nullIfFailed);
  await eraseOn({ ...call, deadline }, [node.id], newTaskId(call));
}

/** Drops the compacted past of deployed prefixes on every member. Resolves once this node has applied that. */
async function eraseKeptRecords(call: Call, revision = Number.MAX_SAFE_INTEGER): Promise<void> {
  const { node, group } = call.context;
  if (!node.hosts(group) || !node.hasErasableRecords(group)) return;
  await submit(
    call,
    { kind: "write", consistency: "linearizable", count: 1, body: written(writeErase, revision) },
    readResult,
  );
  await awaitApplied(call);
}

function eraseOn(call: Call, ids: readonly NodeId[], id: string): Promise<readonly NodeResult[]> {
  const { node, group } = call.context;
  return onNodes(call, ids, { route: "POST /v1/erase", id }, (done) =>
    node.integrity.erase(group, id, (failure) =>
      done(
        failure === null
          ? { state: "done" }
          : { state: "failed", reason: failure.reason, ...(failure.isDiskFull && { disk_full: true }) },
      ),
    ),
  );
}

/** `runHere` starts the task on this node. Resolves shortly before the deadline of the call, at the latest. */
function onNodes(
  call: Call,
  ids: readonly NodeId[],
  task: { readonly route: "POST /v1/scrub" | "POST /v1/erase"; readonly id: string; readonly recent?: boolean },
  runHere: (done: (result: Omit<NodeResult, "id">) => void) => void,
): Promise<readonly NodeResult[]> {
  const { node, clock, router, space } = call.context;
  const waitMs = nodeTimeoutMs(remainingMs(call));
  const { peers } = node.status(groupZero);
  const { stalled_disks: stalled = [] } = node.health.status();
  const resultOf = async (id: NodeId): Promise<NodeResult> => {
    // Both tasks wait for a sync on the event loop, so the node would stop responding.
    if (stalled.some((disk) => disk.node === id)) return { id, state: "failed", reason: "the disk is stalled" };
    if (id === node.id) {
      const result = await within<Omit<NodeResult, "id">>(clock, waitMs, (done) => runHere(catchInternalErrors(done)));
      return { id, ...(result ?? { state: "running" }) };
    }
    const server = node.servers.find((other) => other.id === id);
    if (server === undefined) return { id, state: "failed", reason: "the address is not known" };
    const isInactive = peers.some((peer) => peer.id === id && !peer.active);
    const timeoutMs = Math.ceil(isInactive ? Math.min(waitMs, inactiveTimeoutMs) : waitMs);
    // The peer responds early, so that a distant or busy node that is still working is not taken for a silent one.
    const headers = { "x-proa-timeout-ms": String(Math.ceil(0.75 * timeoutMs)) };
    const input = { body: { id: task.id, local: true, ...(task.recent === true && { recent: true }) }, headers };
    const { value, failure, error } = await router.http.call(server, task.route, input, { timeoutMs, space });
    const silence = failure === "no response" ? failure : `no response: ${failure}`;
    const reason = error?.message ?? silence;
    return value?.nodes.find((result) => result.id === id) ?? { id, state: "failed", reason };
  };
  return Promise.all(ids.toSorted((a, b) => a - b).map((id) => resultOf(id)));
}

function newTaskId({ context: { platform } }: Call): string {
  return randomHex(platform, 12);
}
