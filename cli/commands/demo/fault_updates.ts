/** Changes the faults of a demo: stores them for nodes that start later, and notifies the running nodes. */
import type { Context } from "../../context.ts";
import { type Demo, demoCommand } from "./cluster.ts";
import { holdLock } from "./start.ts";
import { exchange } from "../../../src/client/http/exchange.ts";
import type { Security } from "../../../src/client/security.ts";
import type { LinkFault } from "../../../src/faults/link_faults.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { readFaults, ensureSecret, writeFaults } from "../../../src/demo/fault_files.ts";
import type { NodeFile } from "../../../src/host/node_file.ts";
import { processIsPaused } from "../../../src/host/processes.ts";
import { waitFor } from "../../../src/host/wait.ts";
import { requestOf } from "../../../src/api/build_request.ts";

/** The HTTP status of a node that has loaded the faults. */
const statusOk = 200;

/**
 * Replaces the faults with the result of `change`, and returns them. A paused or stopped node loads them when it
 * continues. Throws and changes nothing if a node does not allow fault injection.
 */
export async function changeFaults(
  demo: Demo,
  change: (faults: readonly LinkFault[]) => readonly LinkFault[],
  context: Context,
): Promise<readonly LinkFault[]> {
  const { cluster } = demo;
  const directory = cluster.layout.faultsDirectory;
  const secret = ensureSecret(directory);
  const locking = waitFor(context.deadline, () => cluster.tryLockFaults());
  return holdLock(cluster, locking, context, async () => {
    const before = readFaults(directory);
    const after = change(before);
    writeFaults(directory, after);
    const rejectingNode = await notifyAll(demo, secret, context);
    if (rejectingNode === null || after.length === 0) return after;
    writeFaults(directory, before);
    await notifyAll(demo, secret, context);
    throw faultsDisabledError(rejectingNode, demo, context);
  });
}

/** Makes all unpaused nodes reload the faults. Returns a node that does not allow fault injection, or null. */
async function notifyAll({ cluster }: Demo, secret: string, context: Context): Promise<NodeFile | null> {
  const unpaused = cluster.running().filter(({ pid }) => !processIsPaused(pid));
  const request = { secret, security: cluster.security };
  const responses = await Promise.all(
    unpaused.map(async (node) => ({ node, status: await notifyNode(node, request, context) })),
  );
  for (const { node, status } of responses) {
    const isGone = cluster.process(node.id)?.pid !== node.pid; // its next process reads the file at startup
    if (status !== null || isGone || processIsPaused(node.pid)) continue;
    const restart = demoCommand(cluster, `restart ${node.id}`, context);
    context.output.note(`warning: node ${node.id} did not respond and may have missed the change; if so: ${restart}`);
  }
  return responses.find(({ status }) => status !== statusOk && status !== null)?.node ?? null;
}

function faultsDisabledError({ id }: NodeFile, { cluster, file }: Demo, context: Context): ProaError {
  const restart = demoCommand(cluster, `restart ${file.servers.map((server) => server.id).join(" ")}`, context);
  return new ProaError("UNREACHABLE", `Cannot inject faults into node ${id}: fault injection is not enabled`, {
    hint: `restart all nodes with: ${restart}`,
  });
}

async function notifyNode(
  { service }: NodeFile,
  { secret, security }: { readonly secret: string; readonly security: Security },
  { deadline }: Context,
): Promise<number | null> {
  const remainingMs = Math.max(1, deadline - performance.now());
  const request = requestOf("POST /v1/faults", { headers: { "x-proa-secret": secret } });
  const result = await exchange(
    service,
    request,
    { headersTimeoutMs: remainingMs, totalTimeoutMs: remainingMs },
    { security },
  );
  return result.kind === "answered" ? result.response.status : null;
}
