/** Writes one backup to a target, verifies it, and deletes the backups that the retention no longer covers. */
import { ProaError } from "../../lib/errors.ts";
import { DigestCheck } from "../../storage/mod.ts";
import type { BackupStream } from "./backup_stream.ts";
import { type BackupTarget, listBackups } from "./target.ts";

/** Returns the size of the file. A file that does not read back correctly is deleted. */
export async function storeBackup(target: BackupTarget, name: string, backup: BackupStream): Promise<number> {
  const missingAtStart = backup.missing.length;
  let written = 0;
  async function* chunks(): AsyncIterable<Uint8Array> {
    for await (const chunk of backup.stream()) {
      written += chunk.length;
      yield chunk;
    }
    const newlyMissing = backup.missing[missingAtStart]; // the name may already promise a complete backup
    if (newlyMissing !== undefined)
      throw new ProaError("UNREACHABLE", `Cannot save the space ${newlyMissing.space}: ${newlyMissing.reason}`);
  }
  await target.write(name, chunks()).finally(() => backup.close());

  const check = new DigestCheck();
  let read = 0;
  for await (const chunk of target.read(name)) {
    check.update(chunk);
    read += chunk.length;
  }
  if (read === written && check.isIntact()) return written;
  await target.remove(name);
  throw new ProaError("DATA_CORRUPT", `${name} did not match its digest when it was read back, and was deleted`);
}

/**
 * Keeps `newest` and the most recent others, `keep` in all. A partial backup never displaces a complete one, and the
 * backups of other clusters are never deleted.
 */
export async function applyRetention(target: BackupTarget, newest: string, keep: number): Promise<void> {
  const all = await listBackups(target);
  const own = all.find(({ name }) => name === newest);
  if (own === undefined) return; // the listing lags; the next run catches up
  const others = all.filter((one) => one !== own && one.cluster === own.cluster);
  const sameKind = others.filter(({ complete }) => complete === own.complete);
  const expired = sameKind.slice(0, Math.max(0, sameKind.length - (keep - 1)));
  const horizon = own.complete && expired.length > 0 ? (sameKind[expired.length] ?? own).name : "";
  const oldPartial = others.filter(({ name, complete }) => !complete && name < horizon);
  for (const { name } of [...expired, ...oldPartial]) await target.remove(name);
}
