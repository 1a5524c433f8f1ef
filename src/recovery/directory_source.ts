/** Reads the spaces of a stopped node from its directory. */
import { resolve } from "node:path";
import { commitStatusFields, commitStatusText } from "./commit_status.ts";
import { readSurvivors, type Survivor } from "./survivor.ts";
import { ProaError } from "../lib/errors.ts";
import type { GroupId } from "../raft/mod.ts";
import { SavedSnapshotEncoder, type DirectoryLocation, rejectIncompleteRecovery } from "../storage/mod.ts";
import { defaultSpace } from "../wire/mod.ts";
import type { SnapshotSource, ReadReport, OnChunk } from "./backup.ts";
import { recipientsIn } from "../service/backup/schedule.ts";
import { imageSlices } from "./backup_reader.ts";

/** Loads the space `only`, or all spaces if that is null. Throws as {@link readSurvivors} does. */
export function directorySource(
  runtime: DirectoryLocation["runtime"],
  data: string,
  only: string | null,
  version: string,
): SnapshotSource {
  rejectIncompleteRecovery(data, "repair"); // each store of an interrupted repair is intact
  const found = readSurvivors(runtime, resolve(data), { isWanted: ({ name }) => only === null || name === only });
  const names = found.survivor.store.spaces.list.map(({ name }) => name);
  const hosted = [{ space: { name: defaultSpace, id: 0 }, survivor: found.survivor }, ...found.spaces];
  return {
    otherSpaces: () => Promise.resolve(names),
    recipients: () => recipientsIn(found.survivor.store.records),
    async read(name, onChunk) {
      const match = hosted.find(({ space }) => space.name === name);
      if (match === undefined) {
        throw new ProaError("NO_SPACE", `Cannot save ${data}: its node did not host the space ${name}`, {
          hint:
            `the node knew the spaces ${[defaultSpace, ...names].join(", ")}; try the directories of the ` +
            "other nodes",
        });
      }
      const report = reportOf(data, match.survivor);
      await encode(match.space, match.survivor, version, onChunk);
      return report;
    },
  };
}

function reportOf(data: string, survivor: Survivor): ReadReport {
  const { leftOut, last } = survivor;
  const reasons = leftOut.length === 0 ? "" : `; left out: ${leftOut.join("; ")}`;
  if (last.index === 0) {
    throw new ProaError("NOT_FOUND", `Cannot save ${data}: its log is empty${reasons}`, {
      hint: "no write has reached this node: look at the directories of the others",
    });
  }
  const corruption = corruptionOf(resolve(data), survivor);
  return { facts: commitStatusFields(survivor), text: commitStatusText(survivor), corruption };
}

function corruptionOf(directory: string, { leftOut, last, alarm }: Survivor): ProaError | null {
  if (alarm !== null) {
    return new ProaError("DATA_CORRUPT", `The data in ${directory} is not trustworthy: ${alarm.message}`, {
      hint: "the file was written, but prefer the directory of another node",
    });
  }
  if (leftOut.length === 0) return null;
  return new ProaError("DATA_CORRUPT", `Cannot save all of ${directory}: left out ${leftOut.join("; ")}`, {
    hint: `the file holds everything up to index ${last.index}; the directory of another node may have more`,
  });
}

async function encode(
  space: { readonly name: string; readonly id: GroupId },
  { store, replica, revision, identity: { clusterId, cluster, nodeId }, last, membership }: Survivor,
  version: string,
  onChunk: OnChunk,
): Promise<void> {
  const metadata = {
    clusterId,
    cluster,
    nodeId,
    revision,
    keys: store.keyCount,
    savedAt: new Date().toISOString(),
    version,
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
