/** Writes one backup to a target, and verifies the stored file. */
import { createHash } from "node:crypto";
import { type StoredBackup, type BackupName, backupName } from "./listing.ts";
import type { BackupTarget } from "./target.ts";
import { type BackupStream, rejectNewlyMissing } from "./backup_stream.ts";
import { encrypt } from "./encryption.ts";
import { DigestCheck } from "../../client/backup_download.ts";

export interface WrittenBackup extends StoredBackup {
  /** The SHA-256 of the stored bytes. */
  readonly digest: string;
}

/** Closes `backup`. */
export async function writeBackup(
  target: BackupTarget,
  backup: BackupStream,
  { recipients, ...parts }: BackupName & { readonly recipients: readonly string[] },
): Promise<WrittenBackup> {
  const name = backupName(parts);
  const hash = createHash("sha256");
  let bytes = 0;
  async function* chunks(): AsyncIterable<Uint8Array> {
    const missingAtStart = backup.missing.length;
    for await (const chunk of await encrypt(backup.stream(), recipients)) {
      hash.update(chunk);
      bytes += chunk.length;
      yield chunk;
    }
    rejectNewlyMissing(backup, missingAtStart);
  }
  try {
    await target.write(name, chunks());
  } catch (error) {
    // If only the last response was lost, the file exists, and another attempt would duplicate it.
    const files = bytes > 0 ? await target.list().catch(() => []) : [];
    if (!files.some((file) => file.name === name && file.bytes === bytes)) throw error;
  } finally {
    backup.close();
  }
  return { ...parts, name, bytes, digest: hash.digest("hex") };
}

/** Whether the target returns the bytes that were written. An unencrypted file must also match its own digest. */
export async function isIntact(target: BackupTarget, { name, digest, encrypted }: WrittenBackup): Promise<boolean> {
  const hash = createHash("sha256");
  const contents = encrypted ? null : new DigestCheck();
  for await (const chunk of target.read(name)) {
    hash.update(chunk);
    contents?.update(chunk);
  }
  return hash.digest("hex") === digest && contents?.isIntact() !== false;
}
