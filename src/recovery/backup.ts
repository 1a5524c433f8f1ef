/** Saves backups: writes every available space, and reports the unavailable spaces. */
import { mkdirSync, existsSync, readdirSync, realpathSync, renameSync, statSync } from "node:fs";
import { join, parse } from "node:path";
import { assert } from "../lib/assert.ts";
import { ProaError, CorruptError } from "../lib/errors.ts";
import {
  type SavedSnapshot,
  type MissingSpace,
  BackupEncoder,
  openRandomAccessFile,
  unusedPath,
  dataBytesIn,
  headBytesMax,
  linkOrCopy,
  metadataIn,
  tailBytes,
} from "../storage/mod.ts";
import { AtomicFile } from "../lib/files/atomic_file.ts";
import { isSpaceName } from "../lib/cluster/space_name.ts";
import { orNull } from "../lib/system_errors.ts";
import { spaceFileName } from "./backup_location.ts";
import { fateOfFile, labelText } from "./foreign_backup.ts";
import { defaultSpace } from "../wire/mod.ts";
import { binaryFormatOf } from "./binary_format.ts";
import { encrypt } from "../service/backup/encryption.ts";

/** `bytes` is valid until the promise settles. */
export type OnChunk = (bytes: Uint8Array) => Promise<void>;

/** Where spaces are read from: a running cluster, or the directory of a stopped node. */
export interface SnapshotSource {
  /** The names of the spaces other than `default`. */
  otherSpaces(): Promise<readonly string[]>;
  /** The cluster's setting `backup_recipients`. Known once `read` has passed its first chunk. */
  recipients(): readonly string[];
  /** Passes the saved snapshot of `space` to `onChunk`. Rejects with a `ProaError` unless all of it was passed. */
  read(space: string, onChunk: OnChunk): Promise<ReadReport | null>;
  close?(): void;
}

/** The source's report on a space that it has read. */
export interface ReadReport {
  readonly facts: Readonly<Record<string, unknown>>;
  readonly text: string;
  /** Set if corruption made the source leave out values or the end of the log, or if the data is quarantined. */
  readonly corruption: ProaError | null;
}

export interface SavedSpace {
  readonly space: string;
  readonly snapshot: Pick<SavedSnapshot, "facts" | "bytes">;
  readonly report: ReadReport | null;
}

export interface SavedBackup {
  readonly saved: [SavedSpace, ...SavedSpace[]];
  readonly missing: MissingSpace[];
  /** The new names of earlier files that were kept. */
  readonly previous: string[];
}

export interface SaveOptions {
  /** Saves only this space. */
  readonly space: string | null;
  /** Receives the backup instead of the file. */
  readonly stream: { append(bytes: Uint8Array): void } | null;

  readonly note: (text: string) => void;
}

/** Stands for all other spaces among the missing spaces, if the source cannot list them. */
const unlistedSpaces = "*";

/** Replaces `file` only once the whole backup is on disk. */
export async function saveToFile(
  file: string,
  source: SnapshotSource,
  { space: only, stream, note }: SaveOptions,
): Promise<SavedBackup> {
  const target = stream ?? new AtomicFile(file, { isSecret: true });
  const output = new EncryptingOutput(target, source, { isAlone: only !== null });
  const encoder = new BackupEncoder();
  const save = async (space: string): Promise<SavedSpace> => {
    const saved = await readSpace(source, space, (bytes) => {
      encoder.update(bytes);
      return output.append(bytes);
    });
    encoder.endSpace(space);
    return saved;
  };
  try {
    const outcome: SavedBackup =
      only === null
        ? await saveSpaces(source, save, note, encoder)
        : { saved: [await save(only)], missing: [], previous: [] };
    assert(encoder.missing.length === outcome.missing.length, "the file and the report differ in their missing spaces");
    await output.append(encoder.finish());
    await output.end();
    if (!(target instanceof AtomicFile)) return outcome;
    const [first, ...others] = outcome.saved;
    const fate = fateOfFile(file, {
      snapshots: [first.snapshot.facts, ...others.map(({ snapshot }) => snapshot.facts)],
      isWhole: only === null && outcome.missing.length === 0,
      isEncrypted: source.recipients().length > 0,
    });
    if (fate === "keep") outcome.previous.push(linkAsOld(file));
    target.commit();
    return outcome;
  } finally {
    if (target instanceof AtomicFile) target.abort();
  }
}

/** Writes one file for each space. Replaces the files of an earlier backup only once all new files are on disk. */
export async function saveToDirectory(
  directory: string,
  source: SnapshotSource,
  note: SaveOptions["note"],
): Promise<SavedBackup> {
  // A missing parent may be a missing mount, so it is not created.
  if (!existsSync(directory)) mkdirSync(directory);
  const fileOf = (space: string): string => join(directory, spaceFileName(space));
  const complete: AtomicFile[] = [];
  const save = async (space: string): Promise<SavedSpace> => {
    const target = new AtomicFile(fileOf(space), { isSecret: true });
    try {
      const output = new EncryptingOutput(target, source, { isAlone: true });
      const saved = await readSpace(source, space, (bytes) => output.append(bytes));
      await output.end();
      target.close();
      complete.push(target);
      return saved;
    } catch (error) {
      target.abort();
      throw error;
    }
  };
  const saveAll = async (): Promise<SavedBackup> => {
    const backup = await saveSpaces(source, save, note, null);
    const isEncrypted = source.recipients().length > 0;
    const kept = backup.saved.filter(
      ({ space, snapshot: { facts } }) =>
        fateOfFile(fileOf(space), { snapshots: [facts], isWhole: false, isEncrypted }) === "keep",
    );
    return { ...backup, previous: kept.map(({ space }) => linkAsOld(fileOf(space))) };
  };
  const outcome = await saveAll().catch((error: unknown) => {
    for (const target of complete) target.abort();
    throw error;
  });
  assert(complete.length === outcome.saved.length, "the saved spaces and their files differ in number");
  AtomicFile.commitAll(complete);
  const earlier = earlierSpaceFiles(directory, outcome);
  const missing = outcome.missing.flatMap(({ space }) => (space === unlistedSpaces ? [...earlier.keys()] : space));
  // A restore would mistake a file from an earlier run for part of this backup.
  const outdated = missing.map(fileOf).filter((file) => existsSync(file));
  const previous = [...outcome.previous, ...outdated.map(renameToOld)];
  for (const [space, form] of earlier) {
    if (form === "plain" && !missing.includes(space) && source.recipients().length > 0)
      note(`proa: warning: ${fileOf(space)} is left from an earlier backup, and is not encrypted`);
  }
  return { ...outcome, previous };
}

/** The spaces that this backup has not saved, but whose files an earlier backup has left in `directory`. */
function earlierSpaceFiles(directory: string, { saved }: SavedBackup): ReadonlyMap<string, "plain" | "encrypted"> {
  const current = new Set(saved.map(({ space }) => space));
  const earlier = new Map<string, "plain" | "encrypted">();
  for (const name of orNull(() => readdirSync(directory)) ?? []) {
    const space = parse(name).name;
    if (name !== spaceFileName(space) || !isSpaceName(space) || current.has(space)) continue;
    const form = orNull(() => formOfSpaceFile(join(directory, name), space));
    if (form !== null) earlier.set(space, form);
  }
  return earlier;
}

/** Null for another file of the user, such as a backup of the whole cluster. An encrypted file does not show its space. */
function formOfSpaceFile(path: string, space: string): "plain" | "encrypted" | null {
  if (!statSync(path).isFile()) return null;
  const bytes = openRandomAccessFile(path);
  try {
    const head = bytes.read({ position: 0, length: Math.min(bytes.size, headBytesMax) });
    if (binaryFormatOf(head) === "age") return "encrypted";
    return (metadataIn(head).space ?? space) === space ? "plain" : null;
  } catch (error) {
    if (error instanceof CorruptError) return null;
    throw error;
  } finally {
    bytes.close();
  }
}

/** Saves `default`, without which nothing can be restored, and then each other space that is available. */
async function saveSpaces(
  source: SnapshotSource,
  save: (space: string) => Promise<SavedSpace>,
  note: (text: string) => void,
  encoder: BackupEncoder | null,
): Promise<SavedBackup> {
  const outcome: SavedBackup = { saved: [await save(defaultSpace)], missing: [], previous: [] };
  const skip = (space: string, error: unknown): [] => {
    if (!(error instanceof ProaError) || error.code === "LOCAL_RESOURCE") throw error; // writing the backup failed
    // Another node, or a client of that node's release, can save the whole backup.
    if (error.code === "DATA_CORRUPT" || error.code === "UPGRADE_NEEDED") throw error;
    const missing = { space, reason: error.message };
    outcome.missing.push(missing);
    encoder?.skipSpace(missing);
    note(`the space ${space} is not saved: ${missing.reason}`);
    return [];
  };
  if (outcome.saved[0].snapshot.facts.otherSpaces === 0) return outcome;
  for (const space of await source.otherSpaces().catch((error: unknown) => skip(unlistedSpaces, error))) {
    try {
      outcome.saved.push(await save(space));
    } catch (error) {
      skip(space, error);
    }
  }
  return outcome;
}

/** Keeps only the first and last bytes, which hold the metadata. The source has checked the digest. */
async function readSpace(source: SnapshotSource, space: string, onChunk: OnChunk): Promise<SavedSpace> {
  let head = Buffer.alloc(0);
  let tail = Buffer.alloc(0);
  const report = await source.read(space, (bytes) => {
    if (head.length < headBytesMax) head = Buffer.concat([head, bytes.subarray(0, headBytesMax)]);
    tail = Buffer.concat([tail, bytes.subarray(-tailBytes)]).subarray(-tailBytes);
    return onChunk(bytes);
  });
  return { space, snapshot: { facts: metadataIn(head), bytes: dataBytesIn(tail) }, report };
}

/** Gives a file a second name that ends in `.old`, and returns that name. The first name stays until it is replaced. */
function linkAsOld(file: string): string {
  const kept = unusedPath(`${realpathSync(file)}.old`);
  linkOrCopy(realpathSync(file), kept);
  return kept;
}

/** Renames a file to a free name that ends in `.old`, and returns that name. */
function renameToOld(path: string): string {
  const kept = unusedPath(`${path}.old`);
  renameSync(path, kept);
  return kept;
}

/** Encrypts what is appended if there are recipients, which it asks for at the first chunk. */
class EncryptingOutput {
  private recipients: readonly string[] | null = null;
  /** The first bytes, which wait until they suffice for the label. */
  private head = Buffer.alloc(0);
  private pipe: { readonly writer: WritableStreamDefaultWriter<Uint8Array>; readonly copied: Promise<void> } | null =
    null;

  constructor(
    private readonly target: { append(bytes: Uint8Array): void },
    private readonly source: SnapshotSource,
    private readonly scope: { readonly isAlone: boolean },
  ) {}

  async append(bytes: Uint8Array): Promise<void> {
    this.recipients ??= this.source.recipients();
    if (this.recipients.length === 0) return this.target.append(bytes);
    if (this.pipe === null) {
      this.head = Buffer.concat([this.head, bytes]);
      if (this.head.length >= headBytesMax) await this.open(this.recipients);
      return;
    }
    const { writer, copied } = this.pipe;
    await writer.write(new Uint8Array(bytes)).catch(() => copied); // `copied` has the cause
  }

  async end(): Promise<void> {
    if (this.pipe === null && this.recipients?.length) await this.open(this.recipients);
    await this.pipe?.writer.close().catch(() => undefined);
    await this.pipe?.copied;
  }

  private async open(recipients: readonly string[]): Promise<void> {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const encrypted = await encrypt(readable, recipients, labelText(this.head, this.scope));
    const copied = encrypted.pipeTo(new WritableStream({ write: (chunk) => this.target.append(chunk) }));
    copied.catch(() => undefined); // reported by the next call
    this.pipe = { writer: writable.getWriter(), copied };
    await this.append(this.head);
  }
}
