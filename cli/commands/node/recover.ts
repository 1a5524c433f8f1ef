/**
 * `proa node recover`: creates a single-node cluster from a surviving node's directory, after the operator has
 * confirmed the possible data loss.
 */
import { randomBytes } from "node:crypto";
import { existsSync, realpathSync } from "node:fs";
import { resolve } from "node:path";
import type { Context } from "../../context.ts";
import { isInteractive, askConfirmation } from "../../input/confirmation.ts";
import { err } from "../../output/output.ts";
import { etcdMemberFiles, etcdStartCommand } from "../etcd/data_directory.ts";
import { commitStatusFields, commitStatusText } from "../snapshot/commit_status.ts";
import { copyImage } from "../snapshot/contents.ts";
import { notePausedBackups } from "../snapshot/scheduled.ts";
import { readSurvivors, type SpaceSurvivor, type Survivor } from "../snapshot/survivor.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { quoteLine } from "../../../src/lib/shell_quote.ts";
import { readNodeFile } from "../../../src/host/node_file.ts";
import { formatHostPort, formatServers, type ServerAddress } from "../../../src/api/server_list.ts";
import { type GroupId, newMembership, type Server } from "../../../src/raft/mod.ts";
import {
  createRestoredDirectory,
  lockDirectory,
  lockUsedDirectory,
  type MissingSpace,
  replaceDirectory,
  resumeReplacement,
  type RestoredGroup,
} from "../../../src/storage/mod.ts";

/** The node's security settings and certificates, which a recovery must keep. */
const preservedFiles = ["security.json", "pki"];
/** The cluster name of a node that is started without `--cluster`. */
const clusterDefault = "proa";

export interface RecoverRequest {
  readonly data: string;
  readonly servers: readonly ServerAddress[] | undefined;
  readonly yes: boolean;
}

export async function recoverNode({ data, servers, yes }: RecoverRequest, { runtime, output }: Context): Promise<void> {
  const path = resolve(data);
  const directory = existsSync(path) ? realpathSync(path) : path; // a symbolic link must still point to the data
  let lock = lockUsedDirectory({ runtime, directory }); // no node may start while the prompt is open
  try {
    resumeReplacement(directory);
    const { survivor, spaces } = readSurvivors(runtime, directory, { isLocked: lock !== null, isWanted: () => true });
    rejectEmptyLog(survivor, data);
    const self = addressOf(survivor, { directory, data, servers });
    const risk = riskText(survivor, spaces);
    const contents = summarizeSpaces(survivor, spaces);
    const isCorrupt = [survivor, ...spaces.map((entry) => entry.survivor)].some(
      ({ leftOut, alarm }) => leftOut.length > 0 || alarm !== null,
    );
    if (!yes) await confirm(risk, { data, servers, canPrompt: isInteractive(output) });
    else if ((isCorrupt || contents.missing.length > 0) && output.mode === "table") err(`${risk}\n`); // even with --quiet
    else output.note(risk);

    lock ??= lockDirectory({ runtime, directory });
    const clusterId = randomBytes(16).toString("hex"); // two recovered nodes must not share a cluster id
    const kept = replaceDirectory(
      directory,
      (fresh) => {
        createRestoredDirectory({ runtime, directory: fresh }, clusterOfOne(survivor, spaces, { clusterId, self }));
        if (process.platform !== "win32") return;
        lock?.release(); // Windows cannot rename a directory with open files, which also excludes a new node
        lock = null;
      },
      [...preservedFiles, ...etcdMemberFiles(directory)],
    );
    printResult(survivor, { data, directory, kept, clusterId, self, contents }, output);
  } finally {
    lock?.release();
  }
}

/** The contents of the new data directory. */
function clusterOfOne(
  survivor: Survivor,
  spaces: readonly SpaceSurvivor[],
  { clusterId, self }: { readonly clusterId: string; readonly self: Server },
): Parameters<typeof createRestoredDirectory>[1] {
  const { store, identity } = survivor;
  const { cluster, nodeId } = identity;
  const membership = newMembership({ voters: [nodeId], servers: [self] });
  const restored = (group: GroupId, from: Survivor): RestoredGroup => ({
    group,
    ...from.last,
    membership,
    copyImage: (append) => {
      copyImage(from.store, append);
    },
  });
  const nonEmpty = spaces.filter((entry) => entry.survivor.last.index > 0);
  store.replaceSpaces(store.spaces.forNewCluster([nodeId], ({ id }) => nonEmpty.some(({ space }) => space.id === id)));
  return {
    ...restored(0, survivor),
    owner: { cluster, nodeId, clusterId },
    others: nonEmpty.map((entry) => restored(entry.space.id, entry.survivor)),
  };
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

interface RecoveryResult {
  /** The path as given on the command line. */
  readonly data: string;
  readonly directory: string;
  /** The new path of the old directory. */
  readonly kept: string;
  readonly clusterId: string;
  readonly self: Server;
  readonly contents: SpacesSummary;
}

function printResult(survivor: Survivor, result: RecoveryResult, output: Context["output"]): void {
  const { data, directory, kept, clusterId, self } = result;
  const { store, last, identity } = survivor;
  const { cluster, nodeId } = identity;
  const next = etcdStartCommand(data) ?? startCommand(self, { cluster, data });
  const json = {
    directory,
    old_directory: kept,
    node_id: nodeId,
    cluster,
    cluster_id: clusterId,
    replicate: self.replicate,
    service: self.service,
    revision: store.revision,
    index: last.index,
    keys: store.keyCount,
    ...commitStatusFields(survivor),
    ...result.contents,
    ...notePausedBackups(store, output),
    next,
  };
  output.confirmation(
    json,
    `recovered revision ${String(store.revision)}, ${keyCountText(survivor)} to ${data}, for node ${String(nodeId)} of the new cluster ${clusterId}\n` +
      `the old directory is ${kept}\n` +
      `start the node with this, and the other flags that it had: ${next}`,
  );
}

function rejectEmptyLog({ last, leftOut }: Survivor, data: string): void {
  if (last.index > 0) return;
  const corruptionText = leftOut.length === 0 ? "" : `, and its contents are corrupt: ${leftOut.join("; ")}`;
  throw new ProaError("NOT_FOUND", `Cannot recover ${data}: its log is empty${corruptionText}`, {
    hint: "look at the directories of the other nodes",
  });
}

/** The node's addresses: from `--servers`, else from its last process, else from the log. */
function addressOf(
  { identity: { nodeId }, membership }: Survivor,
  { directory, data, servers }: Pick<RecoverRequest, "data" | "servers"> & { readonly directory: string },
): Server {
  const addressError = (reason: string): ProaError =>
    new ProaError("USAGE", `Cannot recover ${data}: ${reason}`, {
      hint: `set the address of node ${String(nodeId)}: --servers '${String(nodeId)},host:port'`,
    });
  if (servers !== undefined) {
    const own = servers.find(({ id }) => id === nodeId);
    if (own === undefined)
      throw addressError(`it belongs to node ${String(nodeId)}, which the server list does not name`);
    return { id: nodeId, replicate: formatHostPort(own.replicate), service: formatHostPort(own.service) };
  }
  const latest = readNodeFile(directory); // left by a crash; may hold an address that only flags specified
  if (latest?.id === nodeId) return { id: nodeId, replicate: latest.replicate, service: latest.service };
  const known = membership.servers.find(({ id }) => id === nodeId);
  if (known === undefined) throw addressError(`it does not record the address of node ${String(nodeId)}`);
  return known;
}

/** The text of the confirmation prompt, one fact per line. */
function riskText(survivor: Survivor, spaces: readonly SpaceSurvivor[]): string {
  const { identity, last, leftOut } = survivor;
  return [
    `node ${String(identity.nodeId)} of cluster "${identity.cluster}" has ${keyCountText(survivor)}, and its log ends at term ${String(last.term)}, index ${String(last.index)}`,
    commitStatusText(survivor),
    ...spacesText(survivor, spaces),
    ...(leftOut.length === 0 ? [] : [`corrupt, and left out: ${leftOut.join("; ")}`]),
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
    return `the space ${name} has ${keyCountText(found)}; ${commitStatusText(found)}${corruptionText}`;
  });
}

function keyCountText({ store: { keyCount } }: Survivor): string {
  return keyCount === 1 ? "1 key" : `${String(keyCount)} keys`;
}

/** Returns if the operator confirms. Throws USAGE otherwise, or if no prompt is possible. */
async function confirm(
  risk: string,
  { data, servers, canPrompt }: Omit<RecoverRequest, "yes"> & { readonly canPrompt: boolean },
): Promise<void> {
  const serverFlags = servers === undefined ? [] : ["--servers", formatServers(servers)];
  const retryCommand = quoteLine(["proa", "node", "recover", "--data", data, ...serverFlags, "--yes"]);
  const hint = `nothing was changed; to continue anyway: ${retryCommand}`;
  if (!canPrompt) {
    const reason = `this needs confirmation: ${risk.replaceAll("\n", "; ")}`;
    throw new ProaError("USAGE", `Cannot recover ${data} without --yes: ${reason}`, { hint });
  }
  if (await askConfirmation(`${risk}\nCreate a new cluster from this node alone?`)) return;
  throw new ProaError("USAGE", `Cannot recover ${data}: the answer was not yes`, { hint });
}

function startCommand(
  { id, replicate, service }: Server,
  { cluster, data }: { readonly cluster: string; readonly data: string },
): string {
  const name = cluster === clusterDefault ? [] : ["--cluster", cluster];
  const servers = `${String(id)},${replicate},${service}`;
  return quoteLine(["proa", "node", "start", "--id", String(id), "--servers", servers, "--data", data, ...name]);
}
