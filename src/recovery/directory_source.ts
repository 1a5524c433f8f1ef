/** Reads the spaces of a stopped node from its directory. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { commitStatusFields, commitStatusText } from "./commit_status.ts";
import { readSurvivors, type Survivor } from "./survivor.ts";
import { assert } from "../lib/assert.ts";
import { ProaError } from "../lib/errors.ts";
import type { GroupId } from "../raft/mod.ts";
import {
  SavedSnapshotEncoder,
  type DirectoryLocation,
  rejectIncompleteRecovery,
  closingOnError,
  lockUsedDirectory,
  segmentsDirectory,
} from "../storage/mod.ts";
import { defaultSpace, type Space } from "../wire/mod.ts";
import type { SnapshotSource, ReadReport, OnChunk } from "./backup.ts";
import { recordedLineage } from "../service/cluster/lineage.ts";
import { recipientsIn } from "../service/backup/schedule.ts";
import { imageSlices } from "./backup_reader.ts";

/** Loads the space `only`, or all spaces if that is null. The caller closes the source. Throws as {@link readSurvivors} does. */
export function directorySource(
  runtime: DirectoryLocation["runtime"],
  data: string,
  { only, version, scratch }: { readonly only: string | null; readonly version: string; readonly scratch: string },
): SnapshotSource & { readonly survivor: Survivor } {
  rejectIncompleteRecovery(data, "repair"); // each store of an interrupted repair is intact
  const directory = resolve(data);
  // A node that started meanwhile would delete segments.
  const lock = existsSync(join(directory, segmentsDirectory)) ? lockUsedDirectory({ runtime, directory }) : null;
  const isWanted = ({ name }: Space): boolean => only === null || name === only;
  const found = closingOnError({ close: () => lock?.release() }, () =>
    readSurvivors(runtime, directory, { isLocked: lock !== null, isWanted, scratch, acceptsLostLog: true }),
  );
  const { level } = found.survivor.store;
  const lineage = recordedLineage(found.survivor.store.records);
  const names = found.survivor.store.spaces.list.map(({ name }) => name);
  const hosted = [{ space: { name: defaultSpace, id: 0 }, survivor: found.survivor }, ...found.spaces];
  return {
    survivor: found.survivor,
    otherSpaces: () => Promise.resolve(names),
    recipients: () => recipientsIn(found.survivor.store.records),
    async read(name, onChunk) {
      const match = hosted.find(({ space }) => space.name === name);
      if (match === undefined) {
        // After a loss of entries, the directory does not show which spaces its node hosted.
        const { leftOut, missingEntries } = found.survivor;
        const mayBeLost = leftOut.length > 0 || missingEntries > 0;
        const problem = mayBeLost ? "it has no log or snapshot of" : "its node did not host";
        throw new ProaError("NO_SPACE", `Cannot save ${data}: ${problem} the space ${name}`, {
          hint:
            `the node knew the spaces ${[defaultSpace, ...names].join(", ")}; try the directories of the ` +
            "other nodes",
        });
      }
      const report = reportOf(data, match.survivor);
      await encode(
        match.space,
        match.survivor,
        { version, ...(name !== defaultSpace && { level }), ...(lineage !== null && { lineage }) },
        onChunk,
      );
      return report;
    },
    close() {
      found.segments.close();
      lock?.release();
    },
  };
}

function reportOf(data: string, survivor: Survivor): ReadReport {
  const { leftOut, last, missingEntries } = survivor;
  const reasons = leftOut.length === 0 ? "" : `; left out: ${leftOut.join("; ")}`;
  if (last.index === 0) {
    const isLost = leftOut.length > 0 || missingEntries > 0;
    const problem = isLost ? "it has no usable snapshot or log entry" : "its log is empty";
    throw new ProaError("NOT_FOUND", `Cannot save ${data}: ${problem}${reasons}`, {
      hint: isLost
        ? "this node's data is corrupt or missing: save the directory of another node, or restore a backup"
        : "no write has reached this node: look at the directories of the others",
    });
  }
  const corruption = corruptionOf(resolve(data), survivor);
  return { facts: commitStatusFields(survivor), text: commitStatusText(survivor), corruption };
}

function corruptionOf(directory: string, { leftOut, last, alarm, lacksValues }: Survivor): ProaError | null {
  if (alarm !== null) {
    return new ProaError("DATA_CORRUPT", `The data in ${directory} is not trustworthy: ${alarm.message}`, {
      hint: "the file was written, but prefer the directory of another node",
    });
  }
  if (leftOut.length === 0) return null;
  const message = { action: `save all of ${directory}`, problem: `left out ${leftOut.join("; ")}` };
  return new ProaError("DATA_CORRUPT", message, {
    hint: `the file holds everything ${lacksValues ? "else " : ""}up to index ${last.index}; the directory of another node may have more`,
  });
}

async function encode(
  space: { readonly name: string; readonly id: GroupId },
  { store, replica, revision, identity: { clusterId, cluster, nodeId }, last, membership }: Survivor,
  origin: { readonly version: string; readonly level?: number; readonly lineage?: string },
  onChunk: OnChunk,
): Promise<void> {
  assert(last.index > 0, "a space without any entry was to be saved");
  const metadata = {
    clusterId,
    cluster,
    nodeId,
    revision,
    keys: store.keyCount,
    savedAt: new Date().toISOString(),
    ...origin,
    space: space.name,
    otherSpaces: store.spaces.list.length,
    users: store.rules.users.size,
    ...(replica !== null && { isReplica: true as const }),
  };
  const encoded: Uint8Array[] = [];
  const encoder = new SavedSnapshotEncoder(metadata, { group: space.id, ...last, membership }, (bytes) =>
    encoded.push(new Uint8Array(bytes)),
  );
  for (const slice of replica?.backupSlices() ?? imageSlices(store)) {
    encoder.append(slice);
    for (const bytes of encoded.splice(0)) await onChunk(bytes);
  }
  encoder.finish();
  for (const bytes of encoded) await onChunk(bytes);
}
