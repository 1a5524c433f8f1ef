/** Changes the faults of a demo: stores them for nodes that start later, and notifies the running nodes. */
import type { Context } from "../../context.ts";
import { demoCommand } from "./cluster.ts";
import type { Demo } from "./named_nodes.ts";
import { lockedError } from "./start.ts";
import { exchange } from "../../../src/client/http/exchange.ts";
import type { Security } from "../../../src/client/security.ts";
import type { LinkFault } from "../../../src/faults/link_faults.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { readFaults, secretIn, writeFaults } from "../../../src/demo/fault_files.ts";
import type { NodeFile } from "../../../src/host/node_file.ts";
import { processIsPaused } from "../../../src/host/processes.ts";
import { waitFor } from "../../../src/host/wait.ts";

/** The HTTP status of a node that has loaded the faults. */
const ok = 200;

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
  const secret = secretIn(directory);
  const lock = await waitFor(context.deadline, () => cluster.tryLockFaults());
  if (lock === null) throw lockedError(cluster, context);
  try {
    const before = readFaults(directory);
    const after = change(before);
    writeFaults(directory, after);
    const unable = await tellAll(demo, secret, context);
    if (unable === null || after.length === 0) return after;
    writeFaults(directory, before);
    await tellAll(demo, secret, context);
    throw takesNoOrders(unable, demo, context);
  } finally {
    lock.release();
  }
}

/** Makes all unpaused nodes reload the faults. Returns a node that does not allow fault injection, or null. */
async function tellAll({ cluster }: Demo, secret: string, context: Context): Promise<NodeFile | null> {
  const awake = cluster.running().filter(({ pid }) => !processIsPaused(pid));
  const order = { secret, security: cluster.security };
  const answers = await Promise.all(awake.map(async (node) => ({ node, status: await tell(node, order, context) })));
  for (const { node, status } of answers) {
    const isGone = cluster.process(node.id)?.pid !== node.pid; // its next process reads the file at startup
    if (status !== null || isGone || processIsPaused(node.pid)) continue;
    const restart = demoCommand(cluster, `restart ${String(node.id)}`, context);
    context.output.note(
      `warning: node ${String(node.id)} did not respond and may have missed the change; if so: ${restart}`,
    );
  }
  return answers.find(({ status }) => status !== ok && status !== null)?.node ?? null;
}

function takesNoOrders({ id }: NodeFile, { cluster, file }: Demo, context: Context): ProaError {
  const restart = demoCommand(cluster, `restart ${file.servers.map((server) => server.id).join(" ")}`, context);
  return new ProaError("UNREACHABLE", `Cannot inject faults into node ${String(id)}: fault injection is not enabled`, {
    hint: `it was started by an older proa; restart all nodes with: ${restart}`,
  });
}

async function tell(
  { service }: NodeFile,
  { secret, security }: { readonly secret: string; readonly security: Security },
  { deadline }: Context,
): Promise<number | null> {
  const leftMs = Math.max(1, deadline - performance.now());
  const order = { method: "POST", path: "/v1/faults", headers: { "x-proa-secret": secret } } as const;
  const result = await exchange(service, order, { beginWithinMs: leftMs, endWithinMs: leftMs }, security);
  return result.kind === "answered" ? result.answer.status : null;
}
