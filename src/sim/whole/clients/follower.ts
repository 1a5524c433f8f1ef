/** A client that keeps a view of the store current, as `mirror`, `follow` and the observer of an election do (U7). */
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { keyBytes } from "../../../wire/mod.ts";
import type { Reference } from "../../model/reference.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { happens, pick, waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { type FoundKey, valueBytes } from "../../workload/versions.ts";
import { keyPrefix } from "../calls/draws.ts";
import { itemOf, textOf } from "../calls/library_calls.ts";
import { entriesSchema, expectedEntries, hasParentKey } from "../calls/object_calls.ts";
import { matches, show } from "../../checks/matches.ts";
import { type Session } from "./session.ts";

export interface View {
  of(store: ReferenceStore): unknown;
  /** Whether the client is told nothing when the view becomes null. */
  readonly omitsNull?: boolean;
  /** Whether the first view may be that of a node that is behind. */
  readonly mayBeginStale?: boolean;
  /** Whether the client skips a view only after a compaction. */
  readonly isComplete?: boolean;
  /** Calls `onView` with each view, and its revision if the client learns that, until the signal is aborted. */
  follow(signal: AbortSignal, onView: (view: unknown, revision?: number) => Promise<void>): Promise<void>;
}

/** A state of the model. */
interface Moment {
  readonly reference: Reference;
  readonly position: number;
}

export class Follower {
  /** The body of the program's loop. */
  work: () => Promise<void>;
  /** The last view of the current loop; undefined before the first. */
  private last: unknown;
  /** The oldest state that the next view may show. */
  private floor: Moment;
  private readonly abort = new AbortController();

  constructor(
    readonly session: Session,
    private readonly view: View,
  ) {
    const workMs = pick(session.random, [0, 0, 20, 300]);
    this.work = async () => {
      if (workMs > 0 && !session.cluster.haveFaultsEnded) await session.sleep(waitMs(session.random, workMs));
    };
    this.floor = { reference: session.reference, position: 0 };
  }

  get isCurrent(): boolean {
    const expected = this.view.of(this.session.reference.store);
    return (expected === null && this.view.omitsNull === true) || matches(expected, this.last);
  }

  async run(): Promise<void> {
    const { session } = this;
    const onView = (view: unknown, revision?: number): Promise<void> => {
      this.checkView(view, revision);
      return this.work();
    };
    for (const { signal } = this.abort; !signal.aborted; await session.sleep(waitMs(session.random, 200))) {
      const { reference } = session;
      this.last = undefined;
      if (this.view.mayBeginStale !== true) this.floor = { reference, position: reference.position };
      const error = await this.view.follow(signal, onView).then(() => null, asProaError);
      const isWrong = ["COMPACTED", "FUTURE_REVISION", "DATA_FOREIGN", "INTERNAL"].includes(error?.code ?? "");
      check(error !== null && !isWrong, "U7", () => `${session.name} has ended: ${error?.message}`);
      await session.onError(error);
    }
  }

  stop(): void {
    this.abort.abort(new ProaError("STOPPING", "the client has stopped"));
  }

  private checkView(view: unknown, revision: number | undefined): void {
    const { session, floor, last } = this;
    const shows = (store: ReferenceStore): boolean =>
      store.revision === (revision ?? store.revision) && matches(this.view.of(store), view);
    const find = ({ reference, position: first }: Moment): Moment | null => {
      const position = reference.states.findIndex((store, at) => at >= first && shows(store));
      return position < 0 ? null : { reference, position };
    };
    const text = (): string => `${session.name} yielded ${show({ revision, view })}`;
    const { reference } = session;
    const isRestored = reference !== floor.reference;
    const found = find(floor) ?? (isRestored ? find({ reference, position: 0 }) : null);
    check(
      found !== null,
      "U7",
      () => `${text()}, which is wrong or outdated; the current view is ${show(this.view.of(reference.store))}`,
    );
    this.last = view;
    this.floor = found;
    if (this.view.isComplete !== true || last === undefined || isRestored || found.position === floor.position) return;
    const isCompacted = reference.store.compactedRevision > reference.stateAt(floor.position).revision;
    const isNext = (store: ReferenceStore, at: number): boolean =>
      at >= found.position && shows(store) && matches(this.view.of(reference.stateAt(at - 1)), last);
    check(isCompacted || reference.states.some(isNext), "U7", () => `${text()}, and skipped a state`);
  }
}

/** The ways in which the library follows the keys under `prefix`, which ends with a slash. */
export function keyViews(session: Session, prefix: string): readonly View[] {
  const isText = prefix !== keyPrefix || !session.cluster.mix.isBinary;
  const isDocument = isText && (prefix !== keyPrefix || !hasParentKey(session.cluster.mix.keys));
  return [mirrorView, emptinessView, ...(isText ? [textView] : []), ...(isDocument ? [objectView] : [])].map((viewOf) =>
    viewOf(session, prefix),
  );
}

export function mirrorView(session: Session, prefix: string): View {
  return {
    of: (store) => keysUnder(store, prefix).map((found) => itemOf(found)),
    async follow(signal, onView) {
      for await (const { revision, items } of session.library.mirror({ prefix }, { signal }))
        await onView(
          items.toSorted((a, b) => Buffer.compare(a.key, b.key)),
          revision,
        );
    },
  };
}

function textView(session: Session, prefix: string): View {
  const textIn = (values: Iterable<readonly string[]>): string => Array.from(values, String).sort().join("\n");
  const entryOf = ({ key, version }: FoundKey) => [keyBytes(key.slice(prefix.length)), valueBytes(version)].map(textOf);
  return {
    of: (store) => textIn(keysUnder(store, prefix).map(entryOf)),
    isComplete: true,
    async follow(signal, onView) {
      let earlier: ReadonlyMap<string, string> = new Map();
      let earlierText = "";
      const shared = happens(session.random, 0.5);
      for await (const values of session.library.prefix(prefix).follow({ signal, shared })) {
        check(textIn(earlier) === earlierText, "U7", () => `${session.name} has changed a map that it had yielded`);
        earlier = values;
        earlierText = textIn(values);
        await onView(earlierText);
      }
    },
  };
}

function objectView(session: Session, prefix: string): View {
  return {
    of: (store) => expectedEntries(prefix, keysUnder(store, prefix)),
    isComplete: true,
    async follow(signal, onView) {
      for await (const entries of session.library.prefix(prefix).object(entriesSchema).follow({ signal }))
        await onView(entries);
    },
  };
}

/** Whether the prefix is empty. A wrong count makes `waitFor` return too early, or never. */
function emptinessView(session: Session, prefix: string): View {
  return {
    of: (store) => keysUnder(store, prefix).length === 0,
    async follow(signal, onView) {
      const { library } = session;
      const page = await library.range({ prefix }, { signal });
      for (let state = { count: page.items.length, revision: page.revision }; ;) {
        await onView(state.count === 0, state.revision);
        state = await library.waitFor({ prefix, gone: state.count > 0 }, { signal });
      }
    },
  };
}

function keysUnder(store: ReferenceStore, prefix: string): readonly FoundKey[] {
  return store.find({ start: prefix, end: `${prefix.slice(0, -1)}0` });
}
