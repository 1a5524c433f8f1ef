/** A client that keeps a view of the store current, as `follow` and the observer of an election do (U7). */
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { keyBytes } from "../../../wire/mod.ts";
import type { Reference } from "../../model/reference.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { happens, waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { valueBytes } from "../../workload/versions.ts";
import { keyPrefix } from "../calls/draws.ts";
import { textOf } from "../calls/library_calls.ts";
import { matches, show } from "../../checks/matches.ts";
import { type Session } from "./session.ts";

export interface View {
  of(store: ReferenceStore): unknown;
  /** Whether the client is told nothing when the view becomes null. */
  readonly omitsNull?: boolean;
  /** Calls `onView` with each view until the signal is aborted. */
  follow(signal: AbortSignal, onView: (view: unknown) => void): Promise<void>;
}

export class Follower {
  /** The last view, and the earliest position at which it was true. */
  private last: { readonly view: unknown; readonly reference: Reference; readonly position: number } | null = null;
  private readonly abort = new AbortController();

  constructor(
    readonly session: Session,
    private readonly view: View,
  ) {}

  get isCurrent(): boolean {
    const expected = this.view.of(this.reference.store);
    return (expected === null && this.view.omitsNull === true) || matches(expected, this.last?.view);
  }

  async run(): Promise<void> {
    const { session } = this;
    for (const { signal } = this.abort; !signal.aborted; await session.sleep(waitMs(session.random, 200))) {
      const error = await this.view.follow(signal, (view) => this.onView(view)).then(() => null, asProaError);
      check(error?.code !== "COMPACTED", "U7", () => `${session.name} failed: ${error?.message}`);
      await session.onError(error);
    }
  }

  stop(): void {
    this.abort.abort(new ProaError("STOPPING", "the client has stopped"));
  }

  private get reference(): Reference {
    return this.session.cluster.ledger.of(this.session.space).reference;
  }

  private onView(view: unknown): void {
    const { reference, last } = this;
    const first = last?.reference === reference ? last.position : 0;
    const position = reference.states.findIndex((store, at) => at >= first && matches(this.view.of(store), view));
    check(position >= 0, "U7", () => `${this.session.name} yielded ${show(view)}, which is wrong or outdated`);
    this.last = { view, reference, position };
  }
}

export function prefixView(session: Session): View {
  const textIn = (values: Iterable<readonly string[]>): string => Array.from(values, String).sort().join("\n");
  return {
    of: (store) =>
      textIn(
        store
          .find({ start: keyPrefix, end: "k0" })
          .map(({ key, version }) => [keyBytes(key.slice(keyPrefix.length)), valueBytes(version)].map(textOf)),
      ),
    async follow(signal, onView) {
      let [earlier, earlierText] = [new Map<string, string>() as ReadonlyMap<string, string>, ""];
      for await (const values of session.library
        .prefix(keyPrefix)
        .follow({ signal, shared: happens(session.random, 0.5) })) {
        check(textIn(earlier) === earlierText, "U7", () => `${session.name} has changed a map that it had yielded`);
        [earlier, earlierText] = [values, textIn(values)];
        onView(earlierText);
      }
    },
  };
}

/** Whether the prefix is empty. A wrong count makes `waitFor` return too early, or never. */
export function emptinessView(session: Session): View {
  return {
    of: (store) => store.find({ start: keyPrefix, end: "k0" }).length === 0,
    async follow(signal, onView) {
      const { library } = session;
      for (let { length: count } = (await library.range({ prefix: keyPrefix }, { signal })).items; ;) {
        onView(count === 0);
        ({ count } = await library.waitFor({ prefix: keyPrefix, gone: count > 0 }, { signal }));
      }
    },
  };
}
