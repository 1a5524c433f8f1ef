/** Runs every kind of storage operation on the directory `argv[2]`, prints acknowledged indexes, and exits on an error. */
import { writeSync } from "node:fs";
import process from "node:process";
import { ProaError } from "../../src/lib/errors.ts";
import type { Persist } from "../../src/raft/mod.ts";
import { openBunSqlite as openSqlite } from "../../src/runtime/bun_sqlite.ts";
import { GroupCommitStorage, openDataDirectory } from "../../src/storage/mod.ts";
import { testIdentity } from "./identities.ts";
import { entryOf, group, threeVoters, Writer } from "./writes.ts";

const directory = process.argv[2] ?? "";
let acknowledged = 0;
let outcome = "done";
try {
  const opened = openDataDirectory({ runtime: { openSqlite }, directory, expected: testIdentity });
  const storage = new GroupCommitStorage(opened.storage, directory);
  storage.load(group, threeVoters);
  storage.onPersisted = (_, seq) => (acknowledged = seq);
  const writer = new Writer(storage);
  const append = (bytes: number, changes: Partial<Persist> = {}): void => {
    const index = writer.seq + 1;
    writer.write({ ...changes, entries: [entryOf({ index, term: 1, payload: new Uint8Array(bytes).fill(index) })] });
    storage.flush();
  };
  append(10, { hardState: { term: 1, vote: 1 } });
  append(Number(process.argv[3])); // more than 4 MiB triggers a checkpoint
  append(10);
  const place = { index: 2, term: 1 };
  const snapshot = opened.snapshots.create({ group, ...place, membership: threeVoters });
  snapshot.append(new Uint8Array(100));
  snapshot.commit();
  append(10, { compaction: { compacted: place, snapshot: place, membership: threeVoters } });
  storage.shrink(Infinity);
  append(10);
  storage.close();
} catch (error) {
  outcome = error instanceof ProaError ? error.code : String(error);
}
writeSync(1, `${acknowledged} ${outcome}`);
process.exit(0);
