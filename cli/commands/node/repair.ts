/** `proa node repair`. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { expectedErrorOf } from "../../output/error_report.ts";
import { incompleteMarks } from "../../../src/storage/mod.ts";
import { nodeDirectoryOf } from "../../config/resolve.ts";
import type { Context } from "../../context.ts";
import { confirmAtTerminal } from "../../input/confirmation.ts";
import { clusterAccessOf } from "../../client/client.ts";
import { wrongClusterError } from "../../../src/client/cluster_choice.ts";
import { isSameCluster, namesCluster } from "../../../src/lib/messages/connected_command.ts";
import { identityForRepair } from "../../../src/recovery/local_repair.ts";
import { type Repaired, repairDirectory, type RestoredFiles } from "../../../src/recovery/repair.ts";
import { queryAll, survey } from "../../client/survey.ts";
import { endpointsOf, explicitEndpoints } from "../../client/endpoints.ts";
import { findNode, stopNode, restartCommand } from "../../../src/host/node_process.ts";
import { verifiedProcess } from "./subcommands.ts";
import { configFlagOf } from "../../config/config_file.ts";
import type { RequestOf } from "../index.ts";
import { warn } from "../../output/output.ts";
import { endWait, type Peers } from "./accept_loss.ts";
import { knownAddresses, peersIn, storedLineage } from "./known_peers.ts";
import { connectToPeers } from "./repair_connection.ts";
import { rememberHosts } from "../../client/node_hosts.ts";

const stopTimeoutMs = 15_000;
const otherClusterWarning =
  "the nodes that respond belong to another cluster, as after a restore or a start on empty directories; " +
  "to join that cluster, add this node with a new id and an empty directory";

interface RepairedDirectory {
  readonly settings: Awaited<ReturnType<typeof nodeDirectoryOf>>;
  /** Stops the node if it runs. */
  readonly stop: () => Promise<void>;
  /** The last line of the output. */
  readonly next: string;
}

export async function repairNode(flags: RequestOf<"node repair">, context: Context): Promise<void> {
  const settings = await nodeDirectoryOf(flags, context.env);
  const directory = resolve(settings.data);
  const next = `start the node as usual, for example: ${restartCommand(settings.data)}${configFlagOf(flags.config)}`;
  const progress = { hasStopped: false };
  const stop = async (): Promise<void> => {
    progress.hasStopped = await stopIfRunning(directory, context.runtime);
    // A signal or --timeout ends the command without the error below.
    if (progress.hasStopped) context.output.note("stopped the node");
  };
  try {
    await repair(flags, { settings, stop, next }, context);
  } catch (thrown) {
    const error = expectedErrorOf(thrown);
    if (!progress.hasStopped || error === null) throw thrown;
    const isIncomplete = existsSync(join(directory, incompleteMarks.repair));
    const state = isIncomplete ? ", which cannot start until a repair completes" : `; ${next}`;
    const advice = error.hintParts.length === 0 ? [] : [...error.hintParts, ". "];
    throw error.with({ hint: [...advice, `This command has stopped the node${state}`] });
  }
}

async function repair(
  flags: RequestOf<"node repair">,
  { settings, stop, next }: RepairedDirectory,
  given: Context,
): Promise<void> {
  const { runtime, output } = given;
  const directory = resolve(settings.data);
  const identity = identityForRepair({ runtime, directory });
  const node = { nodeId: identity.nodeId, cluster_id: identity.clusterId, lineage: storedLineage(directory, given) };
  const { clusterId } = given.authentication;
  const wrongCluster = wrongClusterError(clusterId, directory, node);
  if (wrongCluster !== null) throw wrongCluster;
  const addresses = knownAddresses(directory, identity.nodeId, given);
  const connect = async (): Promise<Peers> => {
    const context = await connectToPeers({ ...settings, data: directory }, node, given);
    const access = clusterAccessOf(context);
    return {
      ...access,
      async survey(space) {
        const { reports, silent } = await survey(access.clientFor(space), endpointsOf(context));
        // The directory may not show the lineage that --cluster-id names.
        const own = reports.filter((report) => isSameCluster(report, node) && namesCluster(clusterId ?? "", report));
        if (own.length === 0 && reports.length > 0) warn(otherClusterWarning);
        rememberHosts(own, given); // for the errors that name other nodes
        return { reports: own, silent };
      },
      async ownStatus(space) {
        const replies = await queryAll(access.clientFor(space), [...new Set(addresses.own)]);
        return replies.flatMap(({ report }) =>
          report?.node_id === node.nodeId && isSameCluster(report, node) ? [report] : [],
        );
      },
    };
  };
  if (flags.acceptLoss) {
    const { nodeId: id } = identity;
    const known = [...addresses.peers, ...peersIn(settings, id)];
    const hasPeers = known.length > 0 || explicitEndpoints(given) !== null;
    return endWait({ directory, id, connect: hasPeers ? connect : null, stopNode: stop, next, yes: flags.yes }, given);
  }
  const peers = await connect();
  const result = await repairDirectory({
    runtime,
    directory,
    ...peers,
    async stopNode() {
      await confirmAtTerminal(flags, output, () => {
        const running = findNode(runtime, directory);
        if (running === null) return null;
        verifiedProcess(directory, running);
        return `Stop node ${identity.nodeId}, and replace its data in ${directory} by a copy from the cluster?`;
      });
      await stop();
    },
  });
  output.confirmation(result, [...linesOf(result), next].join("\n"));
}

/** Looks the process up again, because it may have changed during a question. Returns whether it has stopped a node. */
async function stopIfRunning(directory: string, runtime: Context["runtime"]): Promise<boolean> {
  const running = findNode(runtime, directory);
  return running !== null && (await stopNode(verifiedProcess(directory, running), performance.now() + stopTimeoutMs));
}

function linesOf(result: Repaired | RestoredFiles): readonly string[] {
  if ("files" in result)
    return [
      `repaired ${result.files.join(", ")} of node ${result.id} from its own data`,
      `kept all spaces as they were, because no copy from other voters is available (${result.reason})`,
    ];
  return [
    `repaired node ${result.id} (spaces: ${result.repaired.join(", ")}); its old data is in ${result.old_data}`,
    ...result.kept.map((space) => `kept space ${space} as it was: it has no quorum without this node`),
    ...result.truncated.map((space) => `the newest writes of space ${space} are lost, unless another voter has them`),
    ...result.waiting.map((space) => `the node votes in space ${space} only once a leader has refilled it`),
  ];
}
