/** `proa node repair`. */
import { resolve } from "node:path";
import { nodeDirectoryOf } from "../../config/resolve.ts";
import type { Context } from "../../context.ts";
import { confirmAtTerminal } from "../../input/confirmation.ts";
import { clusterAccessOf } from "../../client/client.ts";
import { identityForRepair } from "../../../src/recovery/local_repair.ts";
import { type Repaired, repairDirectory, type RestoredFiles } from "../../../src/recovery/repair.ts";
import { survey } from "../../client/survey.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { findNode, stopNode, restartCommand } from "../../../src/host/node_process.ts";
import { verifiedProcess } from "./subcommands.ts";
import { configFlagOf } from "../../config/config_file.ts";
import type { RequestOf } from "../index.ts";
import { connectToPeers } from "./repair_connection.ts";

const stopTimeoutMs = 15_000;

export async function repairNode(flags: RequestOf<"node repair">, given: Context): Promise<void> {
  const { runtime, output, env } = given;
  const settings = await nodeDirectoryOf(flags, env);
  const directory = resolve(settings.data);
  const identity = identityForRepair({ runtime, directory });
  const context = await connectToPeers({ ...settings, data: directory }, identity, given);
  const access = clusterAccessOf(context);
  const result = await repairDirectory({
    ...{ runtime, directory, ...access },
    survey: async (space) => (await survey(access.clientFor(space), endpointsOf(context))).reports,
    async stopNode() {
      await confirmAtTerminal(flags, output, () => {
        const node = findNode(runtime, directory);
        if (node === null) return null;
        verifiedProcess(directory, node);
        return `Stop node ${identity.nodeId}, and replace its data in ${directory} by a copy from the cluster?`;
      });
      const running = findNode(runtime, directory); // the process may have changed during the question
      if (running !== null) await stopNode(verifiedProcess(directory, running), performance.now() + stopTimeoutMs);
    },
  });
  const next = `start the node as usual, for example: ${restartCommand(settings.data)}${configFlagOf(flags.config)}`;
  output.confirmation(result, [...linesOf(result), next].join("\n"));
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
  ];
}
