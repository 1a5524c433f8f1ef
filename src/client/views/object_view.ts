/** A view of the keys under a prefix as one nested object. It does not write. */
import { hideFields } from "../../lib/hidden_fields.ts";
import { compareBytes } from "../../lib/key_order.ts";
import { throwIfAborted, unlessAborted } from "../../lib/sleep.ts";
import { TimeBudget } from "../../lib/time_budget.ts";
import { keyText } from "../../wire/mod.ts";
import { isManaged } from "../apply/plan.ts";
import type { ReadOptions } from "../calls.ts";
import type { KeyValue } from "../keys/key_value.ts";
import { type MirrorDependencies, mirrorEvents, type MirrorSteps } from "../watch/mirror.ts";
import { stoppable, withDeferredError } from "../watch/stoppable.ts";
import { type Schema, ValidationError } from "./codec.ts";
import { Declared } from "./object/declared_types.ts";
import { readObject } from "./object/read_object.ts";

/** The options of a loop that follows an object. */
export interface FollowObjectOptions {
  /** Ends the loop, which throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** If given, it is called for each invalid state instead of ending the loop, so the program keeps the last valid object. */
  readonly onInvalid?: ((error: ValidationError) => void) | undefined;
}

/** Items by the bytes of their keys. */
type Items = ReadonlyMap<string, KeyValue>;

/**
 * The object that `proa kv apply` or `client.apply` wrote under a prefix, from `client.prefix(prefix).object(schema)`. The
 * schema decides whether a stored `4` is a number or a string, and may run several times for one read. Locks and keys with
 * a lease are not part of the object.
 */
export class ObjectView<Output> {
  private readonly declared: Declared;

  /** Programs call `object` on a view. @internal */
  constructor(
    private readonly client: MirrorDependencies,
    private readonly prefix: string,
    private readonly schema: Schema<unknown, Output>,
  ) {
    this.declared = Declared.by(schema);
    hideFields(this);
  }

  /** The object at one revision. Without keys, the schema gets `{}`. Rejects with a {@link ValidationError} if it is invalid. */
  async get(options: ReadOptions = {}): Promise<Output> {
    const { store } = this.client;
    store.checkOptions("entries", options, "get");
    const { timeoutMs, signal, consistency, revision, at } = options;
    const items: KeyValue[] = [];
    for await (const item of store.scan({ prefix: this.prefix }, { timeoutMs, signal, consistency, revision, at }))
      if (isManaged(item)) items.push(item);
    return this.objectOf(items, signal);
  }

  /**
   * Yields the object now and after every revision that changes one of its values, and reloads it after a compaction or a
   * restore. Without `onInvalid`, an invalid state ends the loop with a {@link ValidationError}.
   */
  follow(options: FollowObjectOptions = {}): AsyncGenerator<Output, void, void> {
    return withDeferredError(() => {
      const { store, closing } = this.client;
      store.checkOptions("follow", options);
      return stoppable({ signal: options.signal, closing }, (signal) =>
        this.objectsOf(mirrorEvents(store, { prefix: this.prefix }, signal), options, signal),
      );
    });
  }

  private async *objectsOf(
    steps: MirrorSteps,
    { onInvalid }: FollowObjectOptions,
    signal: AbortSignal,
  ): AsyncGenerator<Output, void, void> {
    for await (const items of distinctStates(steps)) {
      let value: Output;
      try {
        value = await this.objectOf([...items.values()], signal);
      } catch (error) {
        if (!(error instanceof ValidationError) || onInvalid === undefined) throw error;
        throwIfAborted(signal, "watch");
        throwIfAborted(this.client.closing, "watch");
        onInvalid(error);
        continue;
      }
      yield value;
    }
  }

  private objectOf(items: readonly KeyValue[], signal: AbortSignal | undefined): Promise<Output> {
    const { clock } = this.client;
    const budget = new TimeBudget(clock);
    const validate = async (value: unknown) => this.schema["~standard"].validate(value);
    const beforeRound = async (): Promise<void> => {
      if (budget.isSpent()) await budget.pause(clock);
      throwIfAborted(signal);
    };
    return unlessAborted(readObject(this.prefix, items, { validate, beforeRound, declared: this.declared }), signal);
  }
}

/** The keys that an apply manages, at each revision at which their values differ from the previous state. */
async function* distinctStates(steps: MirrorSteps): AsyncGenerator<Items, void, void> {
  const items = new Map<string, KeyValue>();
  let previous: Items | null = null;
  let mayDiffer = true;
  for await (const step of steps) {
    if (step === "reload") {
      items.clear();
      mayDiffer = true;
      continue;
    }
    for (const { key, now } of step.events) {
      if (now !== null && isManaged(now)) items.set(keyText(key), now);
      else if (!items.delete(keyText(key))) continue;
      mayDiffer = true;
    }
    if (step.initial === true || !mayDiffer) continue;
    mayDiffer = false;
    if (previous !== null && haveEqualValues(previous, items)) continue;
    previous = new Map(items);
    yield previous;
  }
}

function haveEqualValues(previous: Items, items: Items): boolean {
  if (previous.size !== items.size) return false;
  return [...items].every(([key, item]) => {
    const old = previous.get(key);
    return old !== undefined && (old === item || compareBytes(old.value, item.value) === 0);
  });
}
