/**
 * `proa node recover`: creates a single-node cluster from a surviving node's directory, after the operator has
 * confirmed the possible data loss.
 */
import type { Context } from "../../context.ts";
import { requireConfirmation, canAsk } from "../../input/confirmation.ts";
import { err, stdoutIsTerminal } from "../../output/output.ts";
import { commitStatusFields, commitStatusText } from "../../../src/recovery/commit_status.ts";
import { carriedOverFields, endedRotationLines, noteCarriedOver } from "../backup/carried_over.ts";
import { type SpaceSurvivor, type Survivor, isIntact } from "../../../src/recovery/survivor.ts";
import { readStartRecord } from "../../../src/server/start_record.ts";
import { hintText, proa, ProaError, unlessFailed } from "../../../src/lib/errors.ts";
import { quoteLine } from "../../../src/lib/text/shell_quote.ts";
import { formatServers } from "../../../src/api/server_list.ts";
import { type MissingSpace, isEtcdMemberDirectory } from "../../../src/storage/mod.ts";
import { nodeDirectoryOf } from "../../config/resolve.ts";
import { recoverDirectory, type Recovered } from "../../../src/recovery/recover.ts";
import { restartCommand } from "../../../src/host/node_process.ts";
import { PkiDirectory } from "../../../src/server/managed/pki_directory.ts";
import { configFlagOf } from "../../config/config_file.ts";
import type { RequestOf } from "../index.ts";

export async function recoverNode(flags: RequestOf<"node recover">, { runtime, output, env }: Context): Promise<void> {
  const { data, ...configured } = await nodeDirectoryOf(flags, env);
  const { servers = configured.servers } = flags;
  let contents: SpacesSummary = { spaces: [], missing: [] };
  let reportRisk = (): void => undefined;
  const recovered = await recoverDirectory(runtime, {
    data,
    servers,
    advertise: flags.servers === undefined ? configured.advertise : undefined,
    async confirm(survivor, spaces) {
      const risk = riskText(survivor, spaces);
      contents = summarizeSpaces(survivor, spaces);
      if (!flags.yes) return confirm(risk, { ...flags, data }, output);
      const isLoss = !isIntact(survivor, spaces) || contents.missing.length > 0;
      // A known loss is reported even with --quiet.
      const report = (): void => (isLoss && output.mode === "table" ? err(`${risk}\n`) : output.note(risk));
      // At a terminal, the next step comes first.
      if (stdoutIsTerminal()) reportRisk = report;
      else report();
    },
  }).catch((error: unknown) => {
    reportRisk();
    throw error;
  });
  printResult(recovered, { ...flags, data, servers }, contents, output);
  reportRisk();
}

interface SpacesSummary {
  readonly spaces: readonly Readonly<Record<string, unknown>>[];
  readonly missing: readonly MissingSpace[];
}

function summarizeSpaces({ store }: Survivor, spaces: readonly SpaceSurvivor[]): SpacesSummary {
  const kept = spaces.filter(({ survivor }) => survivor.last.index > 0);
  return {
    spaces: kept.map(({ space, survivor }) => ({
      space: space.name,
      revision: survivor.store.revision,
      keys: survivor.store.keyCount,
      ...commitStatusFields(survivor),
    })),
    missing: store.spaces.list
      .filter(({ id }) => !kept.some(({ space }) => space.id === id))
      .map(({ name }) => ({ space: name, reason: "this node has no data for it" })),
  };
}

function printResult(
  { directory, kept, clusterId, self, servers, survivor, skippedRevisions, notes }: Recovered,
  { data, config, servers: listed }: RequestOf<"node recover"> & { readonly data: string },
  contents: SpacesSummary,
  output: Context["output"],
): void {
  const { store, replica, revision, last, identity } = survivor;
  const { cluster, nodeId } = identity;
  // The list replaces one in the node's configuration, which names the old members. A managed node has no list.
  // The list also resets the bind addresses and the transport, so it is omitted if the last start had no file.
  const start = unlessFailed(() => readStartRecord(data));
  const mayHaveList = start === null || start.config !== undefined;
  const needsServers = listed !== undefined || (mayHaveList && new PkiDirectory(data).readMember() === null);
  const serversFlag = needsServers ? ` ${quoteLine(["--servers", servers])}` : "";
  const next =
    replica !== null
      ? `servers: ${JSON.stringify(servers)}`
      : restartCommand(data) + (isEtcdMemberDirectory(data) ? "" : configFlagOf(config) + serversFlag);
  const program = replica === null ? "the node with this command" : "your program with this option of startReplica";
  const missing = replica === null && (needsServers || start === null) ? ", adding the other flags that it had" : "";
  const json = {
    directory,
    old_directory: kept,
    node_id: nodeId,
    cluster,
    cluster_id: clusterId,
    replicate: self.replicate,
    service: self.service,
    revision,
    ...(replica === null && { skipped_revisions: skippedRevisions }),
    index: last.index,
    keys: store.keyCount,
    ...commitStatusFields(survivor),
    ...contents,
    ...carriedOverFields(store),
    next,
  };
  const step = `start ${program}${missing}: ${next}`;
  const facts = [
    `recovered ${replica === null ? `revision ${revision}, ` : ""}${countText(survivor)} to ${data}, for node ${nodeId} of the new cluster ${clusterId}`,
    `the old directory is ${kept}`,
  ];
  // Scripts may take the command from the last line.
  output.confirmation(json, (stdoutIsTerminal() ? [step, ...facts] : [...facts, step]).join("\n"));
  noteCarriedOver(store, clusterId, output);
  for (const note of notes) output.note(note);
}

/** The text of the confirmation prompt, one fact per line. */
function riskText(survivor: Survivor, spaces: readonly SpaceSurvivor[]): string {
  const { identity, last, leftOut } = survivor;
  return [
    `node ${identity.nodeId} of cluster "${identity.cluster}" has ${countText(survivor)}, and its log ends at term ${last.term}, index ${last.index}`,
    commitStatusText(survivor),
    ...spacesText(survivor, spaces),
    ...(leftOut.length === 0 ? [] : [`corrupt, and left out: ${leftOut.join("; ")}`]),
    ...endedRotationLines(survivor.store),
    "may be lost: writes that were acknowledged and never reached this node",
    "safe only if the quorum is permanently lost: stop all other nodes of the old cluster, and do not start them " +
      "again",
  ].join("\n");
}

/** One line for each space other than `default`. A space that the node did not host is lost. */
function spacesText({ store }: Survivor, spaces: readonly SpaceSurvivor[]): readonly string[] {
  return store.spaces.list.map(({ id, name }) => {
    const found = spaces.find(({ space }) => space.id === id)?.survivor;
    if (found === undefined || found.last.index === 0)
      return `the space ${name} is lost: this node did not host it, or had received none of its data`;
    const corruptionText = found.leftOut.length === 0 ? "" : `; corrupt, and left out: ${found.leftOut.join("; ")}`;
    return `the space ${name} has ${countText(found)}; ${commitStatusText(found)}${corruptionText}`;
  });
}

function countText({ store, replica, revision }: Survivor): string {
  const [count, unit] = replica === null ? [store.keyCount, "key"] : [revision, "command"];
  return `${count} ${unit}${count === 1 ? "" : "s"}`;
}

/** Returns if the operator confirms. Throws USAGE otherwise, or if no prompt is possible. */
async function confirm(
  risk: string,
  { data, servers, config }: RequestOf<"node recover"> & { readonly data: string },
  output: Context["output"],
): Promise<void> {
  const serverFlags = servers === undefined ? [] : ["--servers", formatServers(servers)];
  const configFlags = config === undefined ? [] : ["--config", config];
  const retryCommand = hintText(proa`node recover --data ${data} ${serverFlags} ${configFlags} --yes`);
  const hint = `nothing was changed; to continue anyway: ${retryCommand}`;
  if (!canAsk(output)) {
    const reason = `this needs confirmation: ${risk.replaceAll("\n", "; ")}`;
    throw new ProaError("USAGE", `Cannot recover ${data} without --yes: ${reason}`, { hint });
  }
  await requireConfirmation(`${risk}\nCreate a new cluster from this node alone?`);
}
