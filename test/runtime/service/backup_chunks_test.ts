/** A backup frees its chunks after their use, and never earlier. */
import { expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { decrypt } from "../../../src/service/backup/encryption.ts";
import { openTarget } from "../../../src/service/backup/open_target.ts";
import { isIntact, writeBackup } from "../../../src/service/backup/store_backup.ts";
import { withS3Mock } from "../../helpers/s3_mock.ts";
import { credentials } from "../../helpers/s3_server.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";

async function checkBackupTo(address: string): Promise<void> {
  const [comment, identity] = readFileSync(
    new URL("../../released/level_5/identity.txt", import.meta.url),
    "utf8",
  ).split("\n");
  const recipients = [comment.replace("# public key: ", "")];
  const chunks = [200_000, 20_000, 65_536, 10, 30_000, 150_000].map((length) => new Uint8Array(randomBytes(length)));
  const whole = Buffer.concat(chunks);
  const stream = (): ReadableStream<Uint8Array<ArrayBuffer>> =>
    new ReadableStream({
      start(controller) {
        for (const chunk of chunks) controller.enqueue(chunk);
        controller.close();
      },
    });
  const target = await openTarget(address, { env: credentials, timeoutMs: 30_000 });
  const backup = { fileName: "", index: 1, missing: [], stream, close: () => undefined };
  const name = { at: 0, cluster: "01234567", index: 1, complete: true, encrypted: true };
  const file = await writeBackup(target, backup, { ...name, recipients });
  expect(chunks.map(({ length }) => length)).toEqual([0, 0, 0, 10, 0, 0]);
  expect(await isIntact(target, file)).toBe(true);
  const restored = await Array.fromAsync(decrypt(target.read(file.name), [identity], file.name));
  expect(Buffer.concat(restored).equals(whole)).toBe(true);
}

test("an encrypted backup to a directory frees its chunks and is complete", () => inTempDirectory(checkBackupTo));

test("an encrypted backup to S3 frees its chunks and is complete", () =>
  withS3Mock(({ endpoint }) => checkBackupTo(`s3://bucket/a?endpoint=${endpoint}`)));
