/** `proa snapshot save`: writes every available space, and reports the unavailable spaces. */
import { existsSync, mkdirSync, realpathSync, renameSync } from "node:fs";
import { join } from "node:path";
import type { Context } from "../../context.ts";
import { OutputStream } from "../../output/output_stream.ts";
import { AtomicFile } from "../../output/atomic_file.ts";
import { usageError } from "../../parser/usage_error.ts";
import { clusterSource } from "./download.ts";
import { sizeText, snapshotInfo, spaceFileName } from "./metadata.ts";
import { directorySource } from "./rescue.ts";
import type { ReadReport, SnapshotSource } from "./source.ts";
import { CorruptError, ProaError } from "../../../src/lib/errors.ts";
import {
  BackupEncoder,
  BackupFile,
  unusedPath,
  type MissingSpace,
  openRandomAccessFile,
  SavedSnapshot,
  type RandomAccessFile,
} from "../../../src/storage/mod.ts";
import { defaultSpace } from "../../../src/wire/mod.ts";

export interface SaveRequest {
  readonly file: string;
  readonly consistency: "linearizable" | "stale";
  /** The directory of a stopped node, to be read instead of a running cluster. */
  readonly data: string | undefined;
  /** Whether `file` is a directory that gets one file per space. */
  readonly all: boolean;
}

interface SavedSpace {
  readonly space: string;
  readonly snapshot: SavedSnapshot;
  readonly report: ReadReport | null;
}

interface Outcome {
  readonly saved: [SavedSpace, ...SavedSpace[]];
  readonly missing: MissingSpace[];
}

export async function saveSnapshot({ file, consistency, data, all }: SaveRequest, context: Context): Promise<void> {
  const { space } = context.globals;
  if (all && space !== null && space !== context.env["PROA_SPACE"])
    throw usageError("snapshot save", "--all and --space are mutually exclusive");
  if (data !== undefined && consistency === "stale") {
    throw new ProaError(
      "USAGE",
      "Cannot save from a directory with --consistency: that option applies only to a running cluster",
      {
        hint: "omit --consistency, or --data",
      },
    );
  }
  const only = all ? null : space;
  const source = data === undefined ? clusterSource(consistency, context) : directorySource(data, only, context);
  const { saved, missing } = await (all ? saveToDirectory(file, source, context) : saveToFile(file, source, context));
  const corruption = saved.find(({ report }) => report?.corruption)?.report?.corruption;
  if (corruption) throw corruption;
  if (missing.length === 0) return;
  const alternative = data === undefined ? "--consistency stale" : "--data and the directory of another node";
  throw new ProaError(
    data === undefined ? "NO_QUORUM" : "NOT_FOUND",
    `The backup is incomplete: these spaces are missing: ${missing.map((entry) => entry.space).join(", ")}`,
    { hint: `everything else was saved; to save a missing space, try --space NAME with ${alternative}` },
  );
}

async function saveToFile(file: string, source: SnapshotSource, context: Context): Promise<Outcome> {
  const { output, globals } = context;
  const target = (await OutputStream.open(file, context.deadline)) ?? new AtomicFile(file);
  const encoder = new BackupEncoder();
  const save = async (space: string): Promise<SavedSpace> => {
    const saved = await readSpace(source, space, (bytes) => {
      target.append(bytes);
      encoder.update(bytes);
    });
    encoder.endSpace(space);
    return saved;
  };
  let outcome: Outcome;
  let previous: string | undefined;
  try {
    outcome =
      globals.space === null
        ? await saveSpaces(source, save, context, encoder)
        : { saved: [await save(globals.space)], missing: [] };
    target.append(encoder.finish());
    if (target instanceof AtomicFile) {
      previous = keepIfMoreComplete(file, outcome);
      target.commit();
    }
  } finally {
    if (target instanceof AtomicFile) target.abort();
    else target.close();
  }
  const { saved, missing } = outcome;
  const [main, ...others] = saved;
  const isStdout = target instanceof OutputStream && target.isStdout;
  const { users } = main.snapshot.facts;
  const text = [
    savedText(main, isStdout ? "" : ` to ${file}`),
    ...others.map((entry) => savedText(entry, ` of the space ${entry.space}`)),
    ...(users === undefined || users === 0 ? [] : [`saved ${String(users)} users, their roles, and the settings`]),
    ...(previous === undefined
      ? []
      : [`kept the previous file as ${previous}: it has a space that is missing from the new file`]),
  ].join("\n");
  if (globals.space !== null)
    output.note(`only the space ${globals.space} is saved; with no space selected, the file holds the whole cluster`);
  if (isStdout) output.note(text);
  else {
    const spaces = saved.map((entry) => ({ space: entry.space, ...fieldsOf(entry) }));
    output.confirmation({ file, ...fieldsOf(main), spaces, missing, user_count: users, previous }, text);
  }
  return outcome;
}

async function saveToDirectory(directory: string, source: SnapshotSource, context: Context): Promise<Outcome> {
  mkdirSync(directory, { recursive: true });
  const fileOf = (space: string): string => join(directory, spaceFileName(space));
  const save = async (space: string): Promise<SavedSpace> => {
    const target = new AtomicFile(fileOf(space));
    try {
      const saved = await readSpace(source, space, (bytes) => {
        target.append(bytes);
      });
      target.commit();
      return saved;
    } finally {
      target.abort();
    }
  };
  const { saved, missing } = await saveSpaces(source, save, context, null);
  const spaces = saved.map((entry) => ({ space: entry.space, file: fileOf(entry.space), ...fieldsOf(entry) }));
  // A restore would mistake a file from an earlier run for part of this backup.
  const outdated = missing.map(({ space }) => fileOf(space)).filter((file) => existsSync(file));
  const previous = outdated.map(renameToOld);
  const text = [
    ...saved.map((entry) => savedText(entry, ` to ${fileOf(entry.space)}`)),
    ...previous.map((file) => `kept the file of an earlier backup as ${file}`),
  ].join("\n");
  context.output.confirmation({ directory, spaces, missing, ...(previous.length > 0 && { previous }) }, text);
  return { saved, missing };
}

/** Saves `default`, without which nothing can be restored, and then each other space that is available. */
async function saveSpaces(
  source: SnapshotSource,
  save: (space: string) => Promise<SavedSpace>,
  { output }: Context,
  encoder: BackupEncoder | null,
): Promise<Outcome> {
  const outcome: Outcome = { saved: [await save(defaultSpace)], missing: [] };
  const skip = (space: string, error: unknown): [] => {
    if (!(error instanceof ProaError) || error.code === "LOCAL_RESOURCE") throw error; // writing the backup failed
    const missing = { space, reason: error.message };
    outcome.missing.push(missing);
    encoder?.skipSpace(missing);
    output.note(`the space ${space} is not saved: ${missing.reason}`);
    return [];
  };
  if (outcome.saved[0].snapshot.facts.otherSpaces === 0) return outcome;
  for (const space of await source.otherSpaces().catch((error: unknown) => skip("*", error))) {
    try {
      outcome.saved.push(await save(space));
    } catch (error) {
      skip(space, error);
    }
  }
  return outcome;
}

async function readSpace(
  source: SnapshotSource,
  space: string,
  onChunk: (bytes: Uint8Array) => void,
): Promise<SavedSpace> {
  const headAndTail = new HeadAndTailBuffer();
  const report = await source.read(space, (bytes) => {
    onChunk(bytes);
    headAndTail.append(bytes);
  });
  const snapshot = new SavedSnapshot(headAndTail);
  snapshot.close();
  return { space, snapshot, report };
}

/**
 * An incomplete backup must not overwrite the last copy of a space. Returns the new name of the previous file if it was
 * kept.
 */
function keepIfMoreComplete(file: string, { saved, missing }: Outcome): string | undefined {
  if (missing.length === 0 || !existsSync(file)) return undefined;
  const bytes = openRandomAccessFile(file);
  try {
    const before = [...new BackupFile(bytes).others.keys()];
    if (before.every((name) => saved.some(({ space }) => space === name))) return undefined;
  } catch (error) {
    if (error instanceof CorruptError) return undefined;
    throw error;
  } finally {
    bytes.close();
  }
  return renameToOld(realpathSync(file));
}

/** Renames a file to a free name that ends in `.old`, and returns that name. */
function renameToOld(path: string): string {
  const kept = unusedPath(`${path}.old`);
  renameSync(path, kept);
  return kept;
}

function fieldsOf({ snapshot, report }: SavedSpace): Readonly<Record<string, unknown>> {
  return { ...snapshotInfo(snapshot), ...report?.facts };
}

function savedText({ snapshot, report }: SavedSpace, suffix: string): string {
  return `saved ${sizeText(snapshotInfo(snapshot))}${suffix}${report === null ? "" : `\n${report.text}`}`;
}

/** Exceeds the header of any snapshot, including the member list. */
const firstBytesMax = 256 * 1024;
/** Exceeds the trailing checksums and the digest. */
const lastBytesMax = 4096;

/** Keeps the first and last bytes of a streamed snapshot, which hold its metadata, and discards the rest. */
class HeadAndTailBuffer implements RandomAccessFile {
  size = 0;
  private readonly first: Uint8Array[] = [];
  private firstBytes = 0;
  private last = new Uint8Array(0);

  append(bytes: Uint8Array): void {
    this.size += bytes.length;
    if (this.firstBytes < firstBytesMax) {
      const kept = bytes.slice(0, firstBytesMax - this.firstBytes);
      this.first.push(kept);
      this.firstBytes += kept.length;
    }
    const joined = Buffer.concat([this.last, bytes.subarray(-lastBytesMax)]);
    this.last = new Uint8Array(joined.subarray(-lastBytesMax));
  }

  read({ position, length }: { readonly position: number; readonly length: number }): Uint8Array {
    if (position + length <= this.firstBytes)
      return new Uint8Array(Buffer.concat(this.first).subarray(position, position + length));
    const start = position - (this.size - this.last.length);
    if (start < 0 || start + length > this.last.length) throw new CorruptError("it is not kept");
    return this.last.slice(start, start + length);
  }

  close(): void {
    this.first.length = 0;
  }
}
