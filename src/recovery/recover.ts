/** Turns the directory of a surviving node into a new cluster of that node alone. */
import { existsSync, realpathSync } from "node:fs";
import { resolve } from "node:path";
import { randomBytes } from "node:crypto";
import { type ServerAddress, addressesOf } from "../api/server_list.ts";
import { type Survivor, type SpaceSurvivor, readSurvivors } from "./survivor.ts";
import { type Server, membersOf, newMembership } from "../raft/mod.ts";
import {
  type DirectoryLocation,
  lockUsedDirectory,
  resumeReplacement,
  rejectIncompleteRecovery,
  lockDirectory,
  createRestoredDirectory,
  replaceDirectory,
  isEtcdMemberDirectory,
  recordPlainEncoding,
  securityCopy,
  topLevelFiles,
  type OfflineSegments,
} from "../storage/mod.ts";
import { revokeLostHosts } from "./lost_hosts.ts";
import { rejectLiveQuorum } from "./live_quorum.ts";
import { endSavedRotation, keepLostRotation, markCaInherited } from "./restored_ca.ts";
import { PkiDirectory } from "../server/managed/pki_directory.ts";
import { assert } from "../lib/assert.ts";
import { ProaError } from "../lib/errors.ts";
import { checkStartupFiles, resetStartupFiles } from "./startup_files.ts";
import { readNodeFile } from "../host/node_file.ts";
import { fencedGroups, type Fencing, inheritLineage, recordRecovery, requireClock } from "./fencing.ts";
import { featureLevels } from "../wire/mod.ts";
import { scratchDirectory } from "./scratch_directory.ts";
import { quoteAlways } from "../lib/text/shell_quote.ts";
import { markLostRenewals } from "./restored_certificates.ts";

export interface RecoverRequest {
  /** The path as the operator gave it. */
  readonly data: string;
  /** May list new addresses for the node. */
  readonly servers?: readonly ServerAddress[] | undefined;
  readonly advertise?: Omit<ServerAddress, "id"> | undefined;
  /** Continues with the next revision, as etcd does, instead of beginning an epoch. */
  readonly keepsRevisions?: boolean;
  /** Called before anything is changed. A rejection ends the recovery. */
  readonly confirm: (survivor: Survivor, spaces: readonly SpaceSurvivor[]) => Promise<void> | void;
}

export interface Recovered extends Fencing {
  readonly directory: string;
  /** Where the old store is. */
  readonly kept: string;
  readonly clusterId: string;
  readonly self: Server;
  /** The server list of the new cluster. */
  readonly servers: string;
  readonly survivor: Survivor;
}

/**
 * Completes, leaves the old store in use, or leaves a directory on which no node starts until the recovery is repeated.
 * Throws a `ProaError`.
 */
export async function recoverDirectory(
  runtime: DirectoryLocation["runtime"],
  request: RecoverRequest,
): Promise<Recovered> {
  const { data } = request;
  const directory = existsSync(data) ? realpathSync(data) : resolve(data);
  let lock = lockUsedDirectory({ runtime, directory }); // no node may start while the operator decides
  let segments: OfflineSegments | undefined;
  try {
    resumeReplacement(directory);
    rejectIncompleteRecovery(directory, "repair"); // each store of an interrupted repair is intact
    const found = readSurvivors(runtime, directory, { isLocked: lock !== null, scratch: scratchDirectory(directory) });
    const { survivor, spaces } = found;
    ({ segments } = found);
    rejectEmptyLog(survivor, data);
    checkStartupFiles(directory, "recovery");
    const self = addressOf(survivor, directory, request);
    const beginsEpoch = survivor.replica !== null || request.keepsRevisions !== true;
    if (beginsEpoch) requireClock(Date.now());
    await rejectLiveQuorum(survivor, directory, data);
    if (survivor.replica === null) keepLostRotation(survivor.store, new PkiDirectory(directory));
    await request.confirm(survivor, spaces);

    lock ??= lockDirectory({ runtime, directory });
    const { store, replica } = survivor;
    const { cluster, nodeId } = survivor.identity;
    assert(self.id === nodeId, "the recovered node got the address of another node");
    const clusterId = randomBytes(16).toString("hex"); // two recovered nodes must not share a cluster id
    const membership = newMembership({ voters: [nodeId], servers: [self] });
    if (replica === null) {
      store.raiseLevel(featureLevels.epochs);
      // First, because a survivor knows which clients have renewed. Only a backup must assume that all of them have.
      endSavedRotation(store);
      markLostRenewals(store);
      if (hadOtherMembers(survivor)) markCaInherited(store);
      revokeLostHosts(store, { id: nodeId, clusterId: survivor.identity.clusterId }, clusterId, Date.now());
      inheritLineage(store, survivor.identity.clusterId);
      recordRecovery(store, survivor.identity.clusterId);
    } else {
      recordPlainEncoding(directory, survivor.membership);
    }
    const kept = spaces.filter((entry) => entry.survivor.last.index > 0);
    store.replaceSpaces(store.spaces.forNewCluster([nodeId], ({ id }) => kept.some(({ space }) => space.id === id)));
    const groups = fencedGroups(survivor, kept, {
      clusterId,
      membership,
      beginsEpoch,
      revisionBump: 0,
      wallTimeMs: Date.now(),
      segments,
    });
    const contents = { ...groups, owner: { cluster, nodeId, clusterId } };
    const create = (path: string): void => createRestoredDirectory({ runtime, directory: path }, contents);
    const old = replaceDirectory(directory, create, copiedFiles(directory));
    resetStartupFiles(directory, self);
    return {
      directory,
      kept: old,
      clusterId,
      self,
      servers: `${self.id},${self.replicate},${self.service}`,
      survivor,
      skippedRevisions: groups.skippedRevisions,
      notes: groups.notes,
    };
  } finally {
    segments?.close();
    lock?.release();
  }
}

function rejectEmptyLog({ last, leftOut }: Survivor, data: string): void {
  if (last.index > 0) return;
  const corruptionText = leftOut.length === 0 ? "" : `, and its contents are corrupt: ${leftOut.join("; ")}`;
  throw new ProaError("NOT_FOUND", `Cannot recover ${data}: its log is empty${corruptionText}`, {
    hint: "look at the directories of the other nodes",
  });
}

/** The node's settings and certificates, which the old store needs too. Its start writes the copy of the settings again. */
function copiedFiles(directory: string): readonly string[] {
  const parts = ["settings", "pki", ...(isEtcdMemberDirectory(directory) ? ["etcd"] : [])];
  return topLevelFiles
    .filter(({ name, part }) => parts.includes(part) && name !== securityCopy)
    .map(({ name }) => name);
}

/** Removed members count too, because the new cluster forgets them and uses their ids again. */
function hadOtherMembers({ identity, membership }: Survivor): boolean {
  return [...membersOf(membership), ...membership.retired].some((id) => id !== identity.nodeId);
}

/** The node's addresses: from the request, else from its last process, else from the log. */
function addressOf(
  { identity: { nodeId }, membership }: Survivor,
  directory: string,
  { data, servers, advertise }: RecoverRequest,
): Server {
  const addressError = (reason: string): ProaError =>
    new ProaError("USAGE", `Cannot recover ${data}: ${reason}`, {
      hint: `set the address of node ${nodeId}: --servers ${quoteAlways(`${nodeId},host:port`)}`,
    });
  if (advertise !== undefined) return addressesOf({ ...advertise, id: nodeId });
  if (servers !== undefined) {
    const own = servers.find(({ id }) => id === nodeId);
    if (own === undefined) throw addressError(`it belongs to node ${nodeId}, which the server list does not name`);
    return addressesOf(own);
  }
  const latest = readNodeFile(directory); // left by a crash; may hold an address that only flags specified
  if (latest?.id === nodeId) return { id: nodeId, replicate: latest.replicate, service: latest.service };
  const known = membership.servers.find(({ id }) => id === nodeId);
  if (known === undefined) throw addressError(`it does not record the address of node ${nodeId}`);
  return known;
}
