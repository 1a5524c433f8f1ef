import { describe, expect, test } from "bun:test";
import { mkdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { seededRandom, type Random } from "../../src/lib/random.ts";
import type { Entry, Index } from "../../src/raft/mod.ts";
import { GroupCommitStorage, type Storage } from "../../src/storage/mod.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { cutPower } from "./power_cut.ts";
import { frameBytes, copyDirectory, flipBit, openStorage, walName } from "./sqlite_world.ts";
import { openGroupCommit } from "./group_commit_world.ts";
import { entryOf, group, readAll, threeVoters, Writer } from "./writes.ts";

/** A store that loses its power again and again, and the log that it must have. */
class Machine {
  log: readonly Entry[] = [];
  directory: string;
  private copies = 0;

  constructor(
    private readonly root: string,
    private readonly random: Random,
    private readonly openIn: (directory: string) => Storage = openStorage,
  ) {
    this.directory = join(root, "0");
    mkdirSync(this.directory);
    this.cutAfter(() => this.open().storage);
  }

  /** Opens the store. Its log must be what was acknowledged, perhaps with `unacknowledged`, and nothing else. */
  open(unacknowledged: readonly Entry[] | null = null): { readonly storage: Storage; readonly writer: Writer } {
    const storage = this.openIn(this.directory);
    const { lastIndex } = storage.load(group, threeVoters);
    const found = readAll(storage, lastIndex).map(({ checksum }) => checksum);
    const candidates = unacknowledged === null ? [this.log] : [this.log, unacknowledged];
    const log = candidates.find((entries) => sameNumbers(found, entries));
    expect(log, `${lastIndex} entries, and not the ${this.log.length} that were acknowledged`).toBeDefined();
    this.log = log ?? [];
    return { storage, writer: new Writer(storage) };
  }

  /** Writes something, up to a few hundred kilobytes, perhaps over the end of the log. Returns the log with it. */
  write(writer: Writer): readonly Entry[] {
    const { random, log } = this;
    const kept = random.integer(0, 4) === 0 ? log.length - random.integer(0, Math.min(3, log.length)) : log.length;
    const entries = Array.from({ length: random.integer(1, 4) }, (_, at) => this.entry(kept + at + 1));
    const hardState = { term: 1, vote: 1 };
    writer.write({ hardState, truncateFrom: kept < log.length ? kept + 1 : null, entries });
    return [...log.slice(0, kept), ...entries];
  }

  private entry(index: Index): Entry {
    const size = this.random.integer(0, 2) === 0 ? 100_000 : 100;
    const payload = new Uint8Array(this.random.integer(1, size)).fill(this.random.integer(0, 255));
    return entryOf({ index, term: 1, payload });
  }

  /** Cuts the power while `work` writes for the last time: nothing of that is acknowledged. */
  cutAfter(work: () => Storage): void {
    const { directory } = this;
    const [synced, written, next] = ["synced", "written", "next"].map((name) =>
      join(this.root, `${++this.copies}${name}`),
    ) as [string, string, string];
    copyDirectory(directory, synced);
    const storage = work();
    copyDirectory(directory, written);
    storage.close();
    cutPower({ synced, written, to: next }, this.random);
    this.directory = next;
  }
}

function sameNumbers(found: readonly number[], entries: readonly Entry[]): boolean {
  return found.length === entries.length && found.every((checksum, at) => checksum === entries[at]?.checksum);
}

/** Lets a machine lose its power `cuts` times, in the middle of a write or of a start. */
function tormented(
  root: string,
  random: Random,
  cuts: number,
  open = openStorage as (directory: string) => Storage,
): Machine {
  const machine = new Machine(root, random, open);
  let unacknowledged: readonly Entry[] | null = null;
  for (let cut = 0; cut < cuts; cut++) {
    if (random.integer(0, 3) === 0) machine.cutAfter(() => machine.open(unacknowledged).storage);
    const { storage, writer } = machine.open(unacknowledged);
    for (let count = random.integer(0, 3); count > 0; count--) {
      machine.log = machine.write(writer);
      if (storage instanceof GroupCommitStorage) storage.flush();
    }
    machine.cutAfter(() => {
      unacknowledged = machine.write(writer);
      return storage;
    });
  }
  machine.open(unacknowledged).storage.close();
  return machine;
}

const seeds = 4;

describe("SQLite storage: power cuts with torn blocks", () => {
  test("P11: the storage reopens with all acknowledged writes after repeated power cuts", async () => {
    for (let seed = 1; seed <= seeds; seed++)
      await inTempDirectory((root) => {
        tormented(root, seededRandom(seed), 6);
      });
  });

  test("P11: group commit storage also keeps all acknowledged writes after repeated power cuts", async () => {
    for (let seed = 1; seed <= seeds; seed++)
      await inTempDirectory((root) => {
        tormented(root, seededRandom(100 + seed), 6, openGroupCommit);
      });
  });

  test("P11: corruption before the last write is detected despite leftovers of a torn write", () =>
    inTempDirectory((root) => {
      const directory = join(root, "live");
      mkdirSync(directory);
      let storage = openStorage(directory);
      storage.load(group, threeVoters);
      new Writer(storage).write({
        hardState: { term: 1, vote: 1 },
        entries: [entryOf({ index: 1, term: 1, payload: new Uint8Array(400_000) })],
      });
      const torn = copyDirectory(directory, join(root, "torn"));
      storage.close();
      const frames = (statSync(join(torn, walName)).size - 32) / frameBytes;
      const firstTorn = frames - 20; // in the middle of the write
      flipBit(join(torn, walName), 32 + firstTorn * frameBytes + 100);
      storage = openStorage(torn);
      expect(storage.load(group, threeVoters).lastIndex).toBe(0);
      const writer = new Writer(storage);
      const written: Buffer[] = [readFileSync(join(torn, walName))];
      for (let index = 1; index <= 3; index++) {
        writer.write({ hardState: { term: 1, vote: 1 }, entries: [entryOf({ index, term: 1 })] });
        written.push(readFileSync(join(torn, walName)));
      }
      // Each frame that the first two writes took was synced before the third began.
      for (let frame = 0; frame < frames; frame++) {
        const [start, end] = [32 + frame * frameBytes, 32 + (frame + 1) * frameBytes];
        const wasWritten = !written[0]
          ?.subarray(start, end)
          .equals(written[2]?.subarray(start, end) ?? Buffer.alloc(0));
        if (!wasWritten) continue;
        for (const offset of [3, 7, 9, 17, 30, 4000]) {
          const rotten = copyDirectory(torn, join(root, `rotten${frame}-${offset}`));
          flipBit(join(rotten, walName), start + offset);
          expect(() => openStorage(rotten)).toThrow(`frame ${frame + 1} of raft.db-wal is corrupt`);
        }
      }
      storage.close();
    }));
});
