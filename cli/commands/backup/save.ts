/** `proa backup save`: writes every available space, and reports the unavailable spaces. */
import { dirname, join } from "node:path";
import type { Context } from "../../context.ts";
import { namesStdout, OutputStream } from "../../output/output_stream.ts";
import { requirePrivateOutput } from "../../output/private_output.ts";
import { usageError } from "../../parser/usage_error.ts";
import { clusterSource } from "../../../src/recovery/cluster_source.ts";
import { sizeText, snapshotInfo } from "./metadata.ts";
import { directorySource } from "../../../src/recovery/directory_source.ts";
import { wrongClusterError } from "../../../src/client/cluster_choice.ts";
import { requireMounted } from "../../../src/host/mounts.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { nodeDirectoryOf } from "../../config/resolve.ts";
import { clusterAccessOf } from "../../client/client.ts";
import { productVersion } from "../../version.ts";
import type { RequestOf } from "../index.ts";
import {
  type SnapshotSource,
  type SavedBackup,
  saveToFile,
  saveToDirectory,
  type SavedSpace,
} from "../../../src/recovery/backup.ts";
import { spaceFileName } from "../../../src/recovery/backup_location.ts";
import { isS3Address } from "../../../src/service/backup/s3_address.ts";
import { parseRecipients } from "../../../src/service/backup/encryption.ts";
import { recordedLineage } from "../../../src/service/cluster/lineage.ts";
import { scratchDirectory } from "../../../src/recovery/scratch_directory.ts";

export async function saveSnapshot(
  { file, consistency, all, ...flags }: RequestOf<"backup save">,
  context: Context,
): Promise<void> {
  const data = flags.config === undefined ? flags.data : (await nodeDirectoryOf(flags, context.env)).data;
  // PROA_SPACE and a context select the space for keys. They must not shrink a backup.
  const space = context.explicitSpace ?? null;
  if (isS3Address(file)) {
    const hint = "schedule backups to S3 with the setting backup_to, or pipe proa backup save - to an S3 client";
    throw new ProaError("LOCAL_RESOURCE", "Cannot save a backup to an S3 address: this command writes local files", {
      hint,
    });
  }
  if (all && space !== null) throw usageError("backup save", "--all and --space are mutually exclusive");
  if (data !== undefined && consistency === "stale") {
    throw new ProaError(
      "USAGE",
      "Cannot save from a directory with --consistency: that option applies only to a running cluster",
      {
        hint: "omit --consistency, or --data",
      },
    );
  }
  if (!namesStdout(file)) await requireMounted(file);
  const recipients = flags.recipient === undefined ? null : await parseRecipients(flags.recipient.join());
  const scratch = scratchDirectory(...(namesStdout(file) ? [] : [dirname(file)]));
  const found =
    data === undefined
      ? clusterSource(consistency, clusterAccessOf(context))
      : sourceIn(data, { only: space, scratch }, context);
  const source = recipients === null ? found : { ...found, recipients: () => recipients };
  const { saved, missing } = await (all ? saveAll : saveOne)(file, source, context).finally(() => found.close?.());
  const { length } = source.recipients();
  if (length > 0) context.output.note(`encrypted to ${length === 1 ? "1 recipient" : `${length} recipients`}`);
  rejectCorruption({ saved, missing });
  if (missing.length === 0) return;
  const remedy =
    data === undefined
      ? "repeat the command if a space was removed meanwhile; to save a space that has no leader, try --space NAME with --consistency stale"
      : "to save a missing space, try --space NAME with --data and the directory of another node";
  throw new ProaError(
    data === undefined ? "NO_QUORUM" : "NOT_FOUND",
    `The backup is incomplete: ${missingText(missing)}`,
    { hint: `everything else was saved; ${remedy}` },
  );
}

/** Throws DATA_FOREIGN if the directory is not of the cluster in `--cluster-id`. */
function sourceIn(
  data: string,
  options: { readonly only: string | null; readonly scratch: string },
  { runtime, authentication }: Context,
): SnapshotSource {
  const source = directorySource(runtime, data, { ...options, version: productVersion });
  const { identity, store } = source.survivor;
  const cluster = { cluster_id: identity.clusterId, lineage: recordedLineage(store.records) };
  const wrongCluster = wrongClusterError(authentication.clusterId, data, cluster);
  if (wrongCluster === null) return source;
  source.close?.();
  throw wrongCluster;
}

/** Throws one error that names the losses of every space. */
function rejectCorruption({ saved, missing }: Pick<SavedBackup, "saved" | "missing">): void {
  const [first, ...others] = saved.flatMap(({ space, report }) =>
    report?.corruption ? { space, error: report.corruption } : [],
  );
  if (first === undefined) return;
  const more = others.map(({ space, error }) => `; in the space ${space}: ${error.problem}`);
  if (missing.length > 0) more.push(`; ${missingText(missing)}`);
  throw first.error.with({ message: first.error.message + more.join("") });
}

function missingText(missing: SavedBackup["missing"]): string {
  return `these spaces are missing: ${missing.map(({ space }) => space).join(", ")}`;
}

async function saveOne(
  file: string,
  source: SnapshotSource,

  { output, explicitSpace, deadline }: Context,
): Promise<SavedBackup> {
  const stream = await OutputStream.open(file, deadline);
  const backup = await saveToFile(file, source, {
    space: explicitSpace ?? null,
    stream: stream && privateUnlessEncrypted(stream, source, output),
    note: (text) => output.note(text),
  }).finally(() => stream?.close());
  const {
    saved,
    missing,
    previous: [previous],
  } = backup;
  const [main, ...others] = saved;
  const isStdout = namesStdout(file);
  const { users } = main.snapshot.facts;
  const text = [
    savedText(main, isStdout ? "" : ` to ${file}`),
    ...others.map((entry) => savedText(entry, ` of the space ${entry.space}`)),
    ...(users === undefined || users === 0 ? [] : [`saved ${users} users, their roles, and the settings`]),
    ...backup.previous.map((path) => `kept the previous file as ${path}: it may have data that the new file lacks`),
  ].join("\n");
  noteTotal(saved, output);
  const spaces = saved.map((entry) => ({ space: entry.space, ...fieldsOf(entry) }));
  if (isStdout) output.note(text);
  else output.confirmation({ file, ...fieldsOf(main), spaces, missing, user_count: users, previous }, text);
  return backup;
}

/** A backup holds the CA key. The source knows its recipients only at the first chunk. */
function privateUnlessEncrypted(
  stream: OutputStream,
  source: SnapshotSource,
  output: Context["output"],
): Pick<OutputStream, "append"> {
  let isFirst = true;
  return {
    append(bytes) {
      if (isFirst && source.recipients().length === 0)
        requirePrivateOutput("save an unencrypted backup", output, stream.descriptor);
      isFirst = false;
      stream.append(bytes);
    },
  };
}

/** The line with the name of the file counts only `default`, which misleads if most data is in other spaces. */
function noteTotal(saved: SavedBackup["saved"], output: Context["output"]): void {
  const keys = saved.reduce((sum, { snapshot }) => sum + snapshot.facts.keys, 0);
  const bytes = saved.reduce((sum, { snapshot }) => sum + snapshot.bytes, 0);
  if (bytes > 2 * saved[0].snapshot.bytes)
    output.note(`the backup holds ${saved.length} spaces with ${keys} keys and ${bytes} bytes in total`);
}

async function saveAll(
  directory: string,
  source: SnapshotSource,

  { output }: Context,
): Promise<SavedBackup> {
  const backup = await saveToDirectory(directory, source, (text) => output.note(text));
  const { saved, missing, previous } = backup;
  const fileOf = (space: string): string => join(directory, spaceFileName(space));
  const spaces = saved.map((entry) => ({ space: entry.space, file: fileOf(entry.space), ...fieldsOf(entry) }));
  const text = [
    ...saved.map((entry) => savedText(entry, ` to ${fileOf(entry.space)}`)),
    ...previous.map((file) => `kept the file of an earlier backup as ${file}`),
  ].join("\n");
  output.confirmation({ directory, spaces, missing, ...(previous.length > 0 && { previous }) }, text);
  return backup;
}

function fieldsOf({ snapshot, report }: SavedSpace): Readonly<Record<string, unknown>> {
  return { ...snapshotInfo(snapshot), ...report?.facts };
}

function savedText({ snapshot, report }: SavedSpace, suffix: string): string {
  return `saved ${sizeText(snapshotInfo(snapshot))}${suffix}${report === null ? "" : `\n${report.text}`}`;
}
