/** Scheduled backups on the command line: their status, their listing, and reading one from its address. */
import { appendFileSync, existsSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, posix } from "node:path";
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { bytesText } from "../../output/bytes_text.ts";
import { table } from "../../output/table.ts";
import { spaceFileName } from "./metadata.ts";
import { readAccessPolicy } from "../../../src/client/http/user_requests.ts";
import type { Store } from "../../../src/store/mod.ts";
import { quoteWord } from "../../../src/lib/shell_quote.ts";
import { durationText } from "../../../src/lib/duration.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { errorCode } from "../../../src/lib/system_errors.ts";
import { openTarget } from "../../../src/service/backup/open_target.ts";
import { isS3Address, parseS3Address } from "../../../src/service/backup/s3_address.ts";
import { type BackupStatus, scheduleIn } from "../../../src/service/backup/schedule.ts";
import { type BackupTarget, listBackups } from "../../../src/service/backup/target.ts";

export async function showStatus(context: Context): Promise<void> {
  const status = (await readAccessPolicy(clientOf(context), "/v1/backup", "show the backups")) as BackupStatus;
  const { state, to, interval_ms: intervalMs, keep, last, error } = status;
  const rows = {
    state,
    to,
    schedule: intervalMs === null ? null : `every ${durationText(intervalMs)}, keeping ${String(keep)}`,
    last: last && `${last.at}, ${bytesText(last.bytes)}, by node ${String(last.node)}`,
    file: last?.address ?? null,
    error,
  };
  context.output.result(status, () =>
    Object.entries(rows)
      .map(([name, value]) => (value === null ? "" : `${name.padEnd(9)} ${value}\n`))
      .join(""),
  );
  if (state === "off" || state === "paused")
    context.output.note("to start backups: proa cluster set backup_to=ADDRESS");
}

/** Tells the operator of a new cluster that its inherited schedule is paused. Returns the same as JSON fields. */
export function notePausedBackups({ records }: Store, output: Context["output"]): { readonly backups_paused?: true } {
  const schedule = scheduleIn(records);
  if (schedule === null) return {};
  output.note(
    `scheduled backups are paused; resume them with: proa cluster set ${quoteWord(`backup_to=${schedule.to}`)}`,
  );
  return { backups_paused: true };
}

export async function listAt({ address }: { readonly address: string }, context: Context): Promise<void> {
  const target = await targetAt(address, context);
  const backups = (await listBackups(target)).map((backup) => ({ ...backup, address: target.addressOf(backup.name) }));
  context.output.result({ backups }, () =>
    table(
      [{ title: "NAME" }, { title: "SIZE", align: "right" }],
      backups.map(({ name, bytes }) => [name, bytesText(bytes)]),
    ),
  );
}

/**
 * Calls `work` with a local path for `address`, and with the address of the chosen file. For a target of scheduled
 * backups, the newest backup is chosen. A file in S3 is downloaded to a temporary directory.
 */
export async function withLocalBackup<T>(
  address: string,
  context: Context,
  work: (path: string, chosen: string) => Promise<T>,
): Promise<T> {
  if (isS3Address(address)) return withDownload(address, context, work);
  const isDirectory = statSync(address, { throwIfNoEntry: false })?.isDirectory() === true;
  if (!isDirectory || existsSync(join(address, spaceFileName("default")))) return work(address, address);
  const name = await newestIn(await targetAt(address, context), context);
  const path = name === null ? address : join(address, name);
  return work(path, path);
}

async function withDownload<T>(
  address: string,
  context: Context,
  work: (path: string, chosen: string) => Promise<T>,
): Promise<T> {
  const { bucket, path, query } = parseS3Address(address);
  const { dir, base } = posix.parse(path);
  const isFile = /\.(snapshot|db|gz|zst)$/.test(base);
  const target = await targetAt(isFile ? `s3://${bucket}/${dir}${query}` : address, context);
  const name = isFile ? base : await newestIn(target, context);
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

async function newestIn(target: BackupTarget, { output }: Context): Promise<string | null> {
  const backups = await listBackups(target);
  const newest = backups.at(-1);
  if (newest === undefined) return null;
  output.note(`using the newest backup: ${target.addressOf(newest.name)}`);
  const complete = backups.findLast((backup) => backup.complete);
  if (complete !== undefined && complete !== newest)
    output.note(`it is partial; the newest complete backup is ${target.addressOf(complete.name)}`);
  if (backups.some(({ cluster }) => cluster !== newest.cluster))
    output.note("the address also holds backups with another cluster id: see proa snapshot ls");
  return newest.name;
}

function targetAt(address: string, { env, globals }: Context): Promise<BackupTarget> {
  return openTarget(address, { env, timeoutMs: globals.timeoutMs ?? 60_000 });
}
