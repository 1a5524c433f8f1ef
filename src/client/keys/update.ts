/** Read-modify-write by compare-and-set, and the arithmetic of counters. */
import type { Timers } from "../../lib/deadlines.ts";
import { checkFields, shapes } from "../arguments.ts";
import type { CallOptions } from "../calls.ts";
import { NotAppliedError } from "../outcomes.ts";
import { conflictPauseMs, pause } from "../retry.ts";
import type { KeyStore } from "./key_store.ts";
import { percentEncode, shownKey, utf8Text } from "./key_text.ts";
import type { KeyValue } from "./key_value.ts";

/** Computes the text to store (null: leave the key unchanged) and the result of the update. */
type Change<T> = (found: KeyValue | null) => Promise<{ readonly text: string | null; readonly value: T }>;

export class Updater {
  /** The last queued update of each key. A client's own updates of a key take turns instead of conflicting. */
  private readonly queues = new Map<string, Promise<unknown>>();

  constructor(
    private readonly store: KeyStore,
    private readonly clock: Timers,
    private readonly timeoutMs: number,
  ) {}

  /** Repeats `change` until its write meets no conflict. The key keeps its lease. */
  async update<T>(key: Uint8Array, change: Change<T>, options: CallOptions): Promise<T> {
    checkFields(options, shapes.call, "update options");
    const { timeoutMs = this.timeoutMs, signal } = options;
    const deadline = this.clock.now() + timeoutMs;
    const name = percentEncode(key);
    const turn = this.queues.get(name) ?? Promise.resolve();
    const done = pause(this.clock, timeoutMs, { signal, until: turn }).then(() =>
      this.run(key, change, deadline, signal),
    );
    const settled = done.catch(() => undefined);
    this.queues.set(name, settled);
    await settled;
    if (this.queues.get(name) === settled) this.queues.delete(name);
    return done;
  }

  private async run<T>(key: Uint8Array, change: Change<T>, deadline: number, signal?: AbortSignal): Promise<T> {
    const limits = (): CallOptions => {
      const timeoutMs = deadline - this.clock.now();
      if (timeoutMs > 0) return { timeoutMs, signal };
      throw new NotAppliedError(
        "OVERLOADED",
        `Cannot update ${shownKey(key)}: timed out before a write without conflict`,
      );
    };
    for (let conflicts = 1; ; conflicts++) {
      const found = await this.store.get(key, limits());
      const { text, value } = await change(found);
      if (text === null || (await replace(this.store, { key, found, value: text }, limits())) !== null) return value;
      await pause(this.clock, conflictPauseMs(conflicts), { signal });
    }
  }
}

/** Writes `value` if the key is still as `found`, keeping its lease. Returns the new revision, or null on a conflict. */
export async function replace(
  store: KeyStore,
  {
    key,
    found,
    value,
  }: { readonly key: Uint8Array; readonly found: KeyValue | null; readonly value: string | Uint8Array },
  options: CallOptions = {},
): Promise<number | null> {
  const condition =
    found === null ? { ifAbsent: true as const } : { ifRevision: found.modRevision, lease: found.lease || undefined };
  try {
    const { ok, revision } = await store.put(key, value, { ...options, ...condition });
    return ok ? revision : null;
  } catch (error) {
    if (error instanceof NotAppliedError && error.code === "LEASE_NOT_FOUND") return null; // the key expired meanwhile
    throw error;
  }
}

/** The value of a counter, a decimal 64-bit integer; null for any other value. */
export function counterValue(value: Uint8Array): bigint | null {
  const text = utf8Text(value) ?? "";
  const number = /^(0|-?[1-9]\d{0,18})$/.test(text) ? BigInt(text) : null;
  return number !== null && BigInt.asIntN(64, number) === number ? number : null;
}

/** Adds to a counter. The sum has the type of `by`. Throws PRECONDITION_FAILED if there is no such sum. */
export function counterSum(key: Uint8Array, found: KeyValue | null, by: number | bigint): number | bigint {
  const before = found === null ? 0n : counterValue(found.value);
  const failure = (reason: string): Error =>
    new NotAppliedError("PRECONDITION_FAILED", `Cannot add to ${shownKey(key)}: ${reason}`);
  if (before === null) throw failure("its value is not an integer");
  const sum = before + BigInt(by);
  if (BigInt.asIntN(64, sum) !== sum) throw failure(`${sum} has more than 64 bits`);
  if (typeof by === "bigint") return sum;
  if (Number.isSafeInteger(Number(sum))) return Number(sum);
  throw failure(`${sum} does not fit in a number; pass a bigint`);
}
