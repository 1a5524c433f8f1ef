/** Finds the backup that an address stands for: a file, a directory, or an S3 address. */
import { statSync, existsSync, rmSync, mkdtempSync, appendFileSync } from "node:fs";
import { join, posix } from "node:path";
import { tmpdir } from "node:os";
import { isS3Address, parseS3Address } from "../service/backup/s3_address.ts";
import { openTarget } from "../service/backup/open_target.ts";
import { ProaError } from "../lib/errors.ts";
import { errorCode } from "../lib/system_errors.ts";
import { type BackupTarget, listBackups } from "../service/backup/target.ts";

export interface BackupAccess {
  /** Has the S3 credentials. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly timeoutMs: number;
  /** Receives remarks for the operator. */
  readonly note: (text: string) => void;
}

/**
 * Calls `work` with a local path for `address`, and with the address of the chosen file. For a target of scheduled
 * backups, the newest backup is chosen. A file in S3 is downloaded to a temporary directory.
 */
export async function withLocalBackup<T>(
  address: string,
  access: BackupAccess,
  work: (path: string, chosen: string) => Promise<T>,
): Promise<T> {
  if (isS3Address(address)) return withDownload(address, access, work);
  const isDirectory = statSync(address, { throwIfNoEntry: false })?.isDirectory() === true;
  if (!isDirectory || existsSync(join(address, spaceFileName("default")))) return work(address, address);
  const name = await newestIn(await openTarget(address, access), access);
  const path = name === null ? address : join(address, name);
  return work(path, path);
}

async function withDownload<T>(
  address: string,
  access: BackupAccess,
  work: (path: string, chosen: string) => Promise<T>,
): Promise<T> {
  const { bucket, path, query } = parseS3Address(address);
  const { dir, base } = posix.parse(path);
  const isFile = /\.(snapshot|db|gz|zst)$/.test(base);
  const target = await openTarget(isFile ? `s3://${bucket}/${dir}${query}` : address, access);
  const name = isFile ? base : await newestIn(target, access);
  if (name === null) throw new ProaError("NOT_FOUND", `Cannot read ${address}: it holds no scheduled backup`);
  let directory: string | null = null;
  const remove = (): void => {
    if (directory !== null) rmSync(directory, { recursive: true, force: true });
  };
  process.once("exit", remove); // a signal skips the finally block
  try {
    directory = mkdtempSync(join(tmpdir(), "proa-snapshot-"));
    const file = join(directory, name);
    for await (const chunk of target.read(name)) appendFileSync(file, chunk, { mode: 0o600 });
    return await work(file, target.addressOf(name));
  } catch (cause) {
    const code = errorCode(cause);
    if (cause instanceof ProaError || code === null) throw cause;
    const hint = "set TMPDIR to a writable directory with enough room";
    throw new ProaError("LOCAL_RESOURCE", `Cannot download ${name} to ${tmpdir()}: ${code}`, { hint, cause });
  } finally {
    remove();
    process.off("exit", remove);
  }
}

async function newestIn(target: BackupTarget, { note }: BackupAccess): Promise<string | null> {
  const backups = await listBackups(target);
  const newest = backups.at(-1);
  if (newest === undefined) return null;
  note(`using the newest backup: ${target.addressOf(newest.name)}`);
  const complete = backups.findLast((backup) => backup.complete);
  if (complete !== undefined && complete !== newest)
    note(`it is partial; the newest complete backup is ${target.addressOf(complete.name)}`);
  if (backups.some(({ cluster }) => cluster !== newest.cluster))
    note("the address also holds backups with another cluster id: see proa snapshot ls");
  return newest.name;
}

/** The file of a space in a directory that `snapshot save --all` writes. */
export function spaceFileName(space: string): string {
  return `${space}.snapshot`;
}
