/** A view of the keys under a prefix as one nested object. It does not write. */
import { hideFields } from "../../lib/hidden_fields.ts";
import { throwIfAborted, unlessAborted } from "../../lib/async/sleep.ts";
import { isError } from "../../lib/system_errors.ts";
import type { ReadOptions } from "../calls.ts";
import type { MirrorDependencies } from "../watch/mirror.ts";
import { stoppable, withDeferredError } from "../watch/stoppable.ts";
import { type FollowedState, followTypedKeys, readTypedKeys, type TypedStore } from "../watch/typed_keys.ts";
import { type Schema, type SchemaResult, ValidationError } from "./codec.ts";
import { Declared } from "./object/declared_types.ts";
import { Input } from "./object/input.ts";
import { errorOf, rejectUntypedKeys } from "./object/issues.ts";

/** The options of a loop that follows an object. */
export interface FollowObjectOptions {
  /** Ends the loop, which throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
  /** If given, it is called for each invalid state instead of ending the loop, so the program keeps the last valid object. */
  readonly onInvalid?: ((error: ValidationError) => void) | undefined;
}

/**
 * The object that `proa kv apply` or `client.apply` wrote under a prefix, from `client.prefix(prefix).object(schema)`. Its
 * values have the types that the apply recorded, and the schema validates it once for each read. Locks and keys with a
 * lease are not part of the object.
 */
export class ObjectView<Output> {
  /** Programs call `object` on a view. @internal */
  constructor(
    private readonly client: MirrorDependencies & { readonly store: TypedStore },
    private readonly prefix: string,
    private readonly schema: Schema<unknown, Output>,
  ) {
    hideFields(this);
  }

  /** The object at one revision. Without keys, the schema gets `{}`. Rejects with a {@link ValidationError} if it is invalid. */
  async get(options: ReadOptions = {}): Promise<Output> {
    const { store } = this.client;
    store.checkOptions("entries", options, "get");
    const state = await readTypedKeys(store, this.prefix, options);
    return unlessAborted(this.validated(new Input(state, Declared.by(this.schema))), options.signal);
  }

  /**
   * Yields the object now and after every revision that changes one of its values or types, and reloads it after a
   * compaction or a restore. Without `onInvalid`, an invalid state ends the loop with a {@link ValidationError}.
   */
  follow(options: FollowObjectOptions = {}): AsyncGenerator<Output, void, void> {
    return withDeferredError(() => {
      const { store, closing } = this.client;
      store.checkOptions("follow", options);
      return stoppable({ signal: options.signal, closing }, (signal) => this.objectsOf(options, signal));
    });
  }

  private async *objectsOf(
    { onInvalid }: FollowObjectOptions,
    signal: AbortSignal,
  ): AsyncGenerator<Output, void, void> {
    let input: Input | null = null;
    for await (const state of followTypedKeys(this.client, this.prefix, { signal })) {
      let value: Output;
      try {
        const previous: Input | null = input;
        input = null; // an update that throws has applied only some of the changes
        input = updated(previous, state.changed) ?? new Input(state, Declared.by(this.schema));
        value = await unlessAborted(this.validated(input), signal);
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

  private async validated(input: Input): Promise<Output> {
    const { failure } = Declared.by(this.schema);
    if (failure !== null) rejectUntypedKeys(input.document, failure);
    let result: SchemaResult<Output>;
    try {
      result = await this.schema["~standard"].validate(input.copy());
    } catch (error) {
      // The message of the error may quote a value.
      result = { issues: [{ message: `the schema threw ${isError(error) ? error.name : "an error"}` }] };
    }
    if (result.issues === undefined) return result.value;
    throw errorOf(result.issues, this.prefix, input);
  }
}

/** Null if the input must be built again. */
function updated(input: Input | null, changed: FollowedState["changed"]): Input | null {
  return changed !== null && input?.update(changed) === true ? input : null;
}
