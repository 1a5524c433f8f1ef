/** `proa node repair`. */
import { resolve } from "node:path";
import { nodeDirectoryOf } from "../../config/resolve.ts";
import type { Context } from "../../context.ts";
import { confirmAtTerminal } from "../../input/confirmation.ts";
import { clusterAccessOf } from "../../client/client.ts";
import { repairDirectory } from "../../../src/recovery/repair.ts";
import { readIdentity } from "../../../src/storage/mod.ts";
import { survey } from "../../client/survey.ts";
import { endpointsOf } from "../../client/endpoints.ts";
import { findNode, stopNode, restartCommand } from "../../../src/host/node_process.ts";
import { verifiedProcess, useAdministratorCertificate } from "./subcommands.ts";
import { formatHostPort } from "../../../src/api/server_list.ts";
import { configureTls } from "../../client/security.ts";
import { configFlagOf } from "../../config/config_file.ts";
import type { RequestOf } from "../index.ts";

const stopTimeoutMs = 15_000;

export async function repairNode(flags: RequestOf<"node repair">, given: Context): Promise<void> {
  const { runtime, output, env } = given;
  const settings = await nodeDirectoryOf(flags, env);
  const directory = resolve(settings.data);
  const context = flags.config === undefined ? given : await connectAsConfigured(settings, given);
  const access = clusterAccessOf(context);
  const result = await repairDirectory({
    ...{ runtime, directory, ...access },
    survey: async (space) => (await survey(access.clientFor(space), endpointsOf(context))).reports,
    async stopNode() {
      await confirmAtTerminal(flags, output, () => {
        const node = findNode(runtime, directory);
        if (node === null) return null;
        verifiedProcess(directory, node);
        return `Stop node ${readIdentity(directory)?.nodeId ?? "?"}, and replace its data in ${directory} by a copy from the cluster?`;
      });
      const running = findNode(runtime, directory); // the process may have changed during the question
      if (running !== null) await stopNode(verifiedProcess(directory, running), performance.now() + stopTimeoutMs);
    },
  });
  const config = configFlagOf(flags.config);
  const lines = [
    `repaired node ${result.id} (spaces: ${result.repaired.join(", ")}); its old data is in ${result.old_data}`,
    ...result.kept.map((space) => `kept space ${space} as it was: it has no quorum without this node`),
    `start the node as usual, for example: ${restartCommand(settings.data)}${config}`,
  ];
  output.confirmation(result, lines.join("\n"));
}

/** Uses the peers and the certificates in the node's configuration, unless flags or variables name others. */
async function connectAsConfigured(
  { data, servers = [], join = [], cert, key, ca }: Awaited<ReturnType<typeof nodeDirectoryOf>>,
  context: Context,
): Promise<Context> {
  const { globals } = context;
  const listed = [...new Set([...servers.map(({ service }) => formatHostPort(service)), ...join])];
  const isGiven = (value: unknown): boolean => globals.context === undefined && value !== null && value !== undefined;
  const endpoints = isGiven(globals.endpoints) || listed.length === 0 ? globals.endpoints : listed;
  // A context's certificate may name a user with the role root, which the node's own certificate does not.
  const tls = globals.tls ?? (cert === undefined ? undefined : { cert, key: key ?? null, ca: ca ?? null });
  const configured = { ...context, globals: { ...globals, endpoints, tls } };
  await configureTls(configured);
  await useAdministratorCertificate(data, configured);
  return configured;
}
