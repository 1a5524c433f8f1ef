/** The short subcommands of `proa demo`: status, env, kill, restart, down. */
import type { Context } from "../../context.ts";
import { confirmAtTerminal } from "../../input/confirmation.ts";
import {
  clientEnvironment,
  clusterIn,
  clusterJson,
  clusterTable,
  demoCommand,
  notRunningError,
  runningDemo,
  type Demo,
  startError,
} from "./cluster.ts";
import { idsOf, processOf, requireNodes, serverOf } from "./node_arguments.ts";
import { holdLock, startDeadline } from "./start.ts";
import type { RequestOf } from "../index.ts";
import type { LocalCluster, StartFailure } from "../../../src/demo/cluster.ts";
import type { NodeFile } from "../../../src/host/node_file.ts";
import { postRequest, requestIsPending } from "../../../src/demo/requests.ts";
import type { ServerAddress } from "../../../src/api/server_list.ts";
import { waitUntil } from "../../../src/host/wait.ts";

export async function showStatus({ dir }: RequestOf<"demo status">, context: Context): Promise<void> {
  const { cluster, file } = runningDemo(dir, context);
  const json = clusterJson(cluster, file, await cluster.states());
  context.output.result(json, () => clusterTable(cluster, json));
  const hasFaults = json.faults.length > 0 || json.nodes.some(({ paused }) => paused);
  if (hasFaults) context.output.note(`heal with: ${demoCommand(cluster, "heal", context)}`);
}

export function showEnvironment({ shell, dir }: RequestOf<"demo env">, context: Context): void {
  const { cluster, file } = runningDemo(dir, context);
  const variables = clientEnvironment(cluster.layout, file);
  // These variables would add the TLS, the credentials and the space of another cluster to the demo's endpoints.
  const removed = ["PROA_CONTEXT", "PROA_CONNECTION"].filter((name) => context.env[name] !== undefined);
  const lines = [
    ...removed.map((name) => `${removalPrefixes[shell]}${name}\n`),
    ...Object.entries(variables).map(([name, value]) => `${assignmentFormats[shell](name, value)}\n`),
  ];
  context.output.result(variables, () => lines.join(""));
}

const removalPrefixes = { sh: "unset ", fish: "set -e ", powershell: "Remove-Item Env:" } as const;

/** How each shell exports a variable. A path may contain the name of a user, such as O'Brien. */
const assignmentFormats = {
  sh: (name: string, value: string) => `export ${name}='${value.replaceAll("'", "'\\''")}'`,
  fish: (name: string, value: string) => `set -gx ${name} '${value.replace(/['\\]/g, "\\$&")}'`,
  powershell: (name: string, value: string) => `$env:${name} = '${value.replace(/['‘’‚‛]/g, "$&$&")}'`,
} as const;

export async function killNodes({ nodes, dir }: RequestOf<"demo kill">, context: Context): Promise<void> {
  requireNodes(nodes, "proa demo kill leader");
  const { cluster, file } = runningDemo(dir, context);
  const ids = await idsOf(nodes, { cluster, file }, "kill", context);
  const processes = ids.map((id) => processOf({ cluster, file }, id, "end", context));
  await cluster.kill(processes, context.deadline);
  confirmNodes("killed", processes, context);
}

export async function restartNodes({ nodes, dir }: RequestOf<"demo restart">, context: Context): Promise<void> {
  requireNodes(nodes, "proa demo restart 1");
  const cluster = clusterIn(dir, context);
  const file = cluster.file();
  if (file?.mode !== "background" && !cluster.hasOwner()) throw notRunningError(cluster, context);
  if (file === null) throw notRunningError(cluster, context);
  const servers = [...new Set(nodes)].map((id) => serverOf({ cluster, file }, id, context));
  const restarted: NodeFile[] = [];
  for (const server of servers) restarted.push(await restartNode({ cluster, file }, server, context));
  confirmNodes("restarted", restarted, context);
}

function confirmNodes(done: "killed" | "restarted", nodes: readonly NodeFile[], { output }: Context): void {
  const lines = nodes.map(({ id, pid }) => `${done} node ${id} (pid ${pid})`);
  output.confirmation({ [done]: nodes.map(({ id, pid }) => ({ id, pid })) }, lines.join("\n"));
}

export async function stopCluster({ wipe, yes, dir }: RequestOf<"demo down">, context: Context): Promise<void> {
  const cluster = clusterIn(dir, context);
  const { directory } = cluster.layout;
  if (cluster.file() === null) {
    context.output.confirmation({ stopped: [], wiped: false }, `no demo in ${directory}`); // other files are not ours to delete
    return;
  }
  if (wipe) await confirmAtTerminal({ yes }, context.output, () => `Delete the demo and all its data in ${directory}?`);
  const stopped = cluster.running().map(({ id }) => id);
  if (cluster.hasOwner()) postRequest(cluster.layout, "stop");
  await holdLock(cluster, cluster.lock(startDeadline(context)), context, () => cluster.stopAll());
  if (wipe) cluster.layout.removeAll();
  const nodes =
    stopped.length === 0
      ? "no node was running"
      : `stopped ${stopped.length === 1 ? "node" : "nodes"} ${stopped.join(", ")}`;
  context.output.confirmation(
    { stopped, wiped: wipe },
    `${nodes}; ${wipe ? "deleted" : "kept"} the data in ${directory}`,
  );
}

async function restartNode({ cluster, file }: Demo, server: ServerAddress, context: Context): Promise<NodeFile> {
  const deadline = startDeadline(context);
  const before = cluster.process(server.id);
  const failure = cluster.hasOwner()
    ? await requestRestart(cluster, server.id, deadline)
    : await holdLock(cluster, cluster.lock(deadline), context, () => cluster.restart(server, file, deadline));
  if (failure !== null) throw startError(cluster, failure, context);
  const after = cluster.process(server.id);
  if (after !== null && after.pid !== before?.pid) return after;
  throw startError(cluster, cluster.failure(server.id, "could not be restarted"), context);
}

/** Delegates the operation to the process that owns the nodes. */
async function requestRestart(cluster: LocalCluster, id: number, deadline: number): Promise<StartFailure | null> {
  const request = `restart-${id}` as const;
  postRequest(cluster.layout, request);
  const done = (): boolean => !requestIsPending(cluster.layout, request) || !cluster.hasOwner();
  return (await waitUntil(deadline, done)) ? null : cluster.failure(id, "was not started in time");
}
