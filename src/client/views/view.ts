/** A typed view of the keys under a prefix. */
import { wrongType } from "../arguments.ts";
import type {
  CallOptions,
  ConditionFailed,
  DeleteResult,
  MessageOptions,
  ReadOptions,
  RepeatOptions,
  WriteResult,
} from "../calls.ts";
import {
  type Applier,
  type ApplyConflict,
  type ApplyOptions,
  type ApplyResult,
  asText,
  type HotfixOptions,
  membersOf,
} from "../apply/from_object.ts";
import { invalidCall } from "../outcomes.ts";
import type { DeleteOptions, KeyStore, PutOptions } from "../keys/key_store.ts";
import { bytesOf, type KeyStamps, type KeyValue } from "../keys/key_value.ts";
import type { Updater } from "../keys/update.ts";
import { mirrorEvents, type MirrorSteps } from "../watch/mirror.ts";
import type { TypedStore } from "../watch/typed_keys.ts";
import { stoppable, withDeferredError } from "../watch/stoppable.ts";
import type { ClientClock } from "../rpc/router.ts";
import { VersionedMap } from "./versioned_map.ts";
import { ObjectView } from "./object_view.ts";
import { checkSchema, jsonCodec, textCodec, ValidationError, type Codec, type Schema } from "./codec.ts";
import { displayKey, lacksSeparator, utf8Text } from "../../lib/text/key_text.ts";
import { throwIfAborted, unlessAborted } from "../../lib/async/sleep.ts";
import { TimeBudget } from "../../lib/async/time_budget.ts";
import { hideFields } from "../../lib/hidden_fields.ts";

/** A key relative to the prefix of its view, with its decoded value. */
export interface Entry<T> extends KeyStamps {
  /** The key, without the prefix of the view. */
  readonly key: string;
  /** The decoded value. */
  readonly value: T;
}

/** Receives the current value, or undefined for a missing key. Returning undefined leaves the key unchanged. */
export type Update<Output, Input = Output> = (
  current: Output | undefined,
) => Input | undefined | Promise<Input | undefined>;

/** All values of a view, by their keys. */
export type Values<Input> = Readonly<Record<string, Input>> | ReadonlyMap<string, Input>;

/** The options of a loop that follows the values of a view. */
export interface FollowOptions {
  /** Ends the loop, which throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /**
   * If given, a state with an invalid value is skipped instead of ending the loop, so the program keeps the last valid state.
   * It is called for each skipped state, with a value that has just become invalid if there is one.
   */
  readonly onInvalid?: ((error: ValidationError) => void) | undefined;
  /** Makes the cost of a change independent of the number of keys. A large map then needs `new Map()` before `structuredClone`. */
  readonly shared?: boolean | undefined;
}

/**
 * The keys under a prefix, with decoded values, from `client.prefix` or `client.json`. Keys are relative to the prefix.
 * Reads give `Output`; writes take `Input`, which differs if a schema has defaults.
 */
export class View<Output, Input = Output> {
  /** Programs call `client.prefix` or `client.json`. */
  constructor(
    private readonly client: {
      readonly store: KeyStore & Applier & TypedStore;
      readonly updater: Updater;
      readonly clock: ClientClock;
      readonly closing: AbortSignal;
    },
    private readonly base: string,
    private readonly codec: Codec<Output, Input>,
  ) {
    hideFields(this);
  }

  /** A view of the keys under a longer prefix. */
  prefix(prefix: string): View<Output, Input> {
    return new View(this.client, this.full(prefix, "prefix"), this.codec);
  }

  /** A view of the same keys with JSON values. `schema` validates every read and write. */
  json<O = unknown, I = O>(schema?: Schema<I, O>): View<O, I> {
    return new View(this.client, this.base, jsonCodec(schema));
  }

  /**
   * A view of the same keys as the nested object that an apply wrote. `schema` validates the whole object. Throws
   * INVALID_REQUEST on a view with JSON values, and for a prefix such as `app`, which lacks a final separator.
   */
  object<O>(schema: Schema<unknown, O>): ObjectView<O> {
    checkSchema(schema);
    if (!Object.is(this.codec, textCodec))
      throw invalidCall("Cannot read an object: the view has JSON values; call object() without json()");
    if (lacksSeparator(this.base)) {
      const prefix = displayKey(bytesOf(this.base));
      throw invalidCall(`Cannot read an object: the prefix ${prefix} does not end with a separator, such as /`);
    }
    return new ObjectView(this.client, this.base, schema);
  }

  /** The value; undefined if the key does not exist, because null is a JSON value. */
  async get(key: string, options?: ReadOptions): Promise<Output | undefined> {
    return (await this.entry(key, options))?.value;
  }

  /** The value with its revisions; undefined if the key does not exist. */
  async entry(key: string, options?: ReadOptions): Promise<Entry<Output> | undefined> {
    const item = await this.client.store.get(this.full(key), options);
    return item === null ? undefined : unlessAborted(this.entryOf(item), options?.signal);
  }

  /** Writes a value. Takes the conditions and lease options of `client.put`. */
  async put(key: string, value: Input, options?: PutOptions): Promise<WriteResult | ConditionFailed> {
    const full = bytesOf(this.full(key));
    const { text } = await unlessAborted(this.codec.encode(full, value), options?.signal);
    return this.client.store.put(full, text, options);
  }

  /** Deletes a key. If the key does not exist, nothing changes and `deleted` is 0. */
  async delete(key: string, options?: DeleteOptions): Promise<DeleteResult | ConditionFailed> {
    return this.client.store.delete(this.full(key), options);
  }

  /**
   * Changes a value atomically and returns the result. `change` runs again after a conflict. The key keeps its lease. A JSON
   * object or array that `change` leaves untouched is written as it was stored, and so is each unchanged member of an object that
   * `change` modifies or spreads. If a hidden field or a digit might be lost, the update rejects with a {@link ValidationError}.
   */
  async update(
    key: string,
    change: Update<Output, Input>,
    options: CallOptions & MessageOptions = {},
  ): Promise<Output | undefined> {
    if (typeof change !== "function") throw wrongType("update", "a function", change);
    const full = bytesOf(this.full(key));
    const read = async (found: KeyValue | null): Promise<Output | undefined> =>
      found === null ? undefined : this.codec.decode(found);
    return this.client.updater.update<Output | undefined>(
      full,
      async (found) => {
        const edit = found === null ? null : await this.codec.edit(found);
        const next = await change(edit?.value);
        if (next === undefined) return { text: null, value: await read(found) };
        return edit === null ? this.codec.encode(full, next) : edit.encode(next);
      },
      options,
    );
  }

  /** Makes the view equal to `values` in one revision, as `client.apply` does. Each entry is one key, and is validated first. */
  apply(
    values: Values<Input>,
    options?: ApplyOptions & { ifRevision?: never; failOnHotfix?: false },
  ): Promise<ApplyResult>;
  apply(values: Values<Input>, options: ApplyOptions & HotfixOptions): Promise<ApplyResult | ApplyConflict>;
  async apply(values: Values<Input>, options: ApplyOptions = {}): Promise<ApplyResult | ApplyConflict> {
    const members = membersOf(values);
    if (members === null) throw wrongType("values", "an object or a Map", values);
    const texts = new Map<string, string>();
    for (const [key, value] of members) {
      const encoded = this.codec.encode(bytesOf(this.full(key)), value as Input);
      texts.set(key, (await unlessAborted(encoded, options.signal)).text);
    }
    return this.client.store.apply(this.base, texts, { ...options, [asText]: true });
  }

  /** Adds to a counter as `client.incr` does. The view's schema validates the sum before it is written. */
  async incr(key: string, by = 1, options: CallOptions & RepeatOptions = {}): Promise<number> {
    if (!Number.isSafeInteger(by)) throw wrongType("increment", "an integer", by);
    const full = bytesOf(this.full(key));
    const check = (text: string): Promise<Output> => this.codec.decode({ key: full, text });
    return Number(await this.client.updater.add(full, { by, check }, options));
  }

  /** All entries in key order, read at one revision. */
  async *entries(options: ReadOptions = {}): AsyncGenerator<Entry<Output>, void, void> {
    this.client.store.checkOptions("entries", options);
    const { timeoutMs, signal, consistency, revision, at } = options;
    const items = this.client.store.scan({ prefix: this.base }, { timeoutMs, signal, consistency, revision, at });
    for await (const item of items) yield await unlessAborted(this.entryOf(item), signal);
  }

  /**
   * Yields all values now and after every change, and reloads them after a compaction or a restore. Each map is a copy of
   * the state at one revision; for a large prefix that changes often, see {@link FollowOptions.shared}.
   */
  follow(options: FollowOptions = {}): AsyncGenerator<ReadonlyMap<string, Output>, void, void> {
    return withDeferredError(() => {
      this.client.store.checkOptions("follow", options);
      const { store, closing } = this.client;
      return stoppable({ signal: options.signal, closing }, (signal) =>
        this.statesOf(mirrorEvents(store, { prefix: this.base }, signal), options, signal),
      );
    });
  }

  private async *statesOf(
    steps: MirrorSteps,
    options: FollowOptions,
    signal: AbortSignal,
  ): AsyncGenerator<ReadonlyMap<string, Output>, void, void> {
    const { clock, closing } = this.client;
    const empty = (): VersionedMap<Output> | Map<string, Output> =>
      options.shared === true ? new VersionedMap() : new Map();
    let values = empty();
    const errors = new Map<string, ValidationError>();
    for await (const step of steps) {
      if (step === "reload") {
        values = empty();
        errors.clear();
        continue;
      }
      const budget = new TimeBudget(clock);
      let newError: ValidationError | null = null;
      for (const event of step.events) {
        if (budget.isSpent()) await budget.pause(clock);
        const key = (event.now?.keyText ?? utf8Text(event.key) ?? "").slice(this.base.length);
        errors.delete(key);
        try {
          if (event.now === null) values.delete(key);
          else values.set(key, await unlessAborted(this.codec.decode(event.now), options.signal));
        } catch (error) {
          if (!(error instanceof ValidationError) || options.onInvalid === undefined) throw error;
          errors.set(key, error);
          newError ??= error;
        }
      }
      throwIfAborted(signal, "watch");
      throwIfAborted(closing, "watch");
      if (step.initial === true) continue;
      const error = newError ?? errors.values().next().value;
      if (error === undefined) yield values instanceof Map ? new Map(values) : values.state();
      else options.onInvalid?.(error);
    }
  }

  private full(key: unknown, what = "key"): string {
    if (typeof key !== "string") throw wrongType(what, "a string", key);
    return this.base + key;
  }

  private async entryOf(item: KeyValue): Promise<Entry<Output>> {
    const { createRevision, modRevision, version, lease } = item;
    const value = await this.codec.decode(item);
    return { key: item.keyText.slice(this.base.length), value, createRevision, modRevision, version, lease };
  }
}
