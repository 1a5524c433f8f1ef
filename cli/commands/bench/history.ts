/**
 * Records the requests of a `--check` run and verifies that each key behaves as a linearizable register. A key is used
 * a few times, then checked and replaced, so memory and time stay bounded in runs of any length.
 */
import { assert } from "../../../src/lib/assert.ts";
import { seededRandom } from "../../../src/lib/random.ts";
import { checkLinearizability, type Model, type Operation as Call } from "../../../src/sim/mod.ts";
import { benchPrefix, type Operation } from "./plan.ts";

/** One request that is being recorded. Exactly one of its methods is called, once. */
export interface RecordedRequest {
  readonly key: Uint8Array;
  /** The number that its put writes; 0 for a get. */
  readonly value: number;
  /** `found` is the number that a get returned, 0 for a missing key, and null for a put. */
  succeeded(found: number | null): void;
  /** It had no effect, and never will. */
  rejected(): void;
  /** Its outcome is unknown. */
  lost(): void;
}

/** The results of the checks so far. */
export interface CheckSummary {
  readonly operations: number;
  readonly keys: number;
  /** Keys whose check was abandoned because too many requests overlapped. */
  readonly undecided: number;
  /** The first keys whose history is not linearizable. */
  readonly violations: readonly string[];
}

/** Requests per key. With more, the search for a linearization takes too long when many overlap. */
const operationsPerKey = 64;
const stepsMax = 200_000;
const violationsShownMax = 10;

interface RegisterInput {
  readonly isRead: boolean;
  readonly value: number;
}

/** Holds the number of the last put; 0 before the first. */
const register: Model<number, RegisterInput> = {
  initial: 0,
  step: (state, { isRead, value }) => (!isRead ? value : state === value ? state : null),
};

interface CheckedKey {
  readonly name: string;
  readonly bytes: Uint8Array;
  readonly calls: Call<RegisterInput>[];
  startedCount: number;
  inFlight: number;
}

export class KeyHistory {
  private readonly random = seededRandom(2);
  private readonly slots: CheckedKey[];
  private readonly run: string;
  private readonly violations: string[] = [];
  private keyNumber = 0;
  private lastValue = 0;
  private logicalTime = 0;
  private operations = 0;
  private checkedKeys = 0;
  private undecided = 0;

  /** `run` is part of every key and must be unique, because an existing key would look like a violation. */
  constructor({ keyCount, run }: { readonly keyCount: number; readonly run: string }) {
    this.run = run;
    this.slots = Array.from({ length: keyCount }, () => this.newKey());
  }

  begin(op: Operation): RecordedRequest {
    const key = this.nextKey();
    key.inFlight++;
    const call = ++this.logicalTime;
    const value = op === "put" ? ++this.lastValue : 0;
    const end = (input: RegisterInput | null, returned: number): void => {
      if (input !== null) key.calls.push({ call, returned, input });
      key.inFlight--;
      this.maybeCheck(key);
    };
    return {
      key: key.bytes,
      value,
      succeeded: (found) => end({ isRead: op === "get", value: found ?? value }, ++this.logicalTime),
      rejected: () => end(null, 0),
      lost: () => end(op === "put" ? { isRead: false, value } : null, Infinity),
    };
  }

  /** Checks the remaining keys. Every request must have ended. */
  finish(): CheckSummary {
    for (const key of this.slots) {
      assert(key.inFlight === 0, "a request of a checked run has no end");
      if (key.startedCount < operationsPerKey) this.check(key);
    }
    const { operations, checkedKeys, undecided, violations } = this;
    return { operations, keys: checkedKeys, undecided, violations: violations.slice(0, violationsShownMax) };
  }

  private nextKey(): CheckedKey {
    const slot = this.random.integer(0, this.slots.length - 1);
    const key = this.slots[slot];
    assert(key !== undefined, "slot without a key");
    if (++key.startedCount === operationsPerKey) this.slots[slot] = this.newKey();
    return key;
  }

  private newKey(): CheckedKey {
    const name = `${benchPrefix}${this.run}/${++this.keyNumber}`;
    return { name, bytes: new TextEncoder().encode(name), calls: [], startedCount: 0, inFlight: 0 };
  }

  private maybeCheck(key: CheckedKey): void {
    if (key.inFlight === 0 && key.startedCount === operationsPerKey) this.check(key);
  }

  private check({ name, calls }: CheckedKey): void {
    if (calls.length === 0) return;
    this.operations += calls.length;
    this.checkedKeys++;
    const verdict = checkLinearizability(register, calls, stepsMax);
    if (verdict === "undecided") this.undecided++;
    if (verdict === "violation") this.violations.push(name);
  }
}
