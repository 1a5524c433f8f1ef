/** `GET /v1/machine`: the node's host and startup settings, for diagnostics. Needs no other node. */
import type { Handler } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { choiceParameter, parseQuery } from "../request/target.ts";
import { withTimeoutOrNull } from "../../../service/metrics/timeout.ts";

/** How long a write may take before the disk counts as stalled. Milliseconds. */
const syncMsMax = 1500;

/**
 * With `sync=true` the node measures its disk by writing a small file. Unknown values are null. For users without the
 * role root, the host's details are null too, and only the cluster's view of the node remains.
 */
export const getMachine: Handler = async ({ context, target, caller }) => {
  const query = parseQuery(target.query, ["sync"]);
  const isRoot = context.access.authorizeNeed(caller, "root") === null;
  const measuresSync = isRoot && choiceParameter(query, "sync", ["true", "false"]) === "true";
  const { node, clock } = context;
  const machine = isRoot ? context.machine : null;
  const start = isRoot ? context.start : null;
  const syncTime = async (): Promise<{ readonly ms: number | null }> => {
    return { ms: (await machine?.syncTime().catch(() => null)) ?? null };
  };
  const withTimeout = async <T>(work: Promise<T> | undefined, msMax?: number): Promise<T | null> =>
    work === undefined ? null : withTimeoutOrNull(work, clock, msMax);
  const [process, data, sync] = await Promise.all([
    withTimeout(machine?.process()),
    withTimeout(machine?.data()),
    withTimeout(measuresSync ? syncTime() : undefined, syncMsMax),
  ]);
  const syncMs = measuresSync && sync === null ? syncMsMax : (sync?.ms ?? null); // a lower bound
  const report = {
    node_id: node.id,
    time: new Date().toISOString(),
    machine: machine?.id ?? null,
    host: machine?.host ?? null,
    runtime: process?.runtime ?? null,
    start,
    descriptors: process && { open: process.openDescriptors, max: process.descriptorsMax },
    disk: data && {
      file_system: data.fileSystem,
      available_bytes: data.available,
      size_bytes: data.size,
      log_bytes: data.log,
      snapshots_bytes: data.snapshots,
    },
    certificates: (isRoot ? context.certificates() : []).map(({ kind, name, from, until }) => ({
      kind,
      name,
      from: from.toISOString(),
      until: until.toISOString(),
    })),
    sync_ms: syncMs === null ? null : Math.round(syncMs * 100) / 100,
  };
  return jsonResponse(context, { status: 200, headers: { "cache-control": "no-store" } }, report);
};
