/** One client whose overlapping watches and waits come and go, and which writes right after it has started them (U5, U7). */
import type { WaitResult } from "../../../client/watch/wait_for.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { matches, show } from "../../checks/matches.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { sample } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { spanOf } from "../../workload/operations.ts";
import { valueBytes } from "../../workload/versions.ts";
import { Draws, type Keys } from "../calls/draws.ts";
import { itemOf, textOf } from "../calls/library_calls.ts";
import {
  checkWatchError,
  drawWatch,
  EtcdWatches,
  type Watch,
  type WatcherKind,
  watchHttp,
  watchLibrary,
} from "../clients/watch_protocols.ts";
import { letters, type Stage, values } from "./stage.ts";

/** A watch or a wait. */
interface Member {
  readonly isCurrent: boolean;
  /** Takes the revision of a write that the library sent after the call. */
  onWritten?(revision: number): void;
  stop(): void;
}

/** The watches at the start, and how many come and go in a round. A watch on a shared stream costs least. */
const crowds = {
  etcd: { size: 32, rounds: 14, arrivals: 7, departures: 8 },
  library: { size: 6, rounds: 9, arrivals: 1, departures: 1 },
  rest: { size: 3, rounds: 3, arrivals: 1, departures: 1 },
};

export async function watchInCrowd(stage: Stage, kind: WatcherKind): Promise<void> {
  if (!(await playRounds(stage, kind))) await playRounds(stage, kind);
}

/** Returns false if the shared stream has failed. */
async function playRounds(stage: Stage, kind: WatcherKind): Promise<boolean> {
  const { size, rounds, arrivals, departures } = crowds[kind];
  const session = kind === "etcd" ? await stage.signIn() : stage.newSession();
  const { host } = new Draws(session);
  const members = new Set<Member>();
  const failures: ProaError[] = [];
  const stream = kind === "etcd" ? new EtcdWatches(new Draws(session, host), (error) => failures.push(error)) : null;
  const join = (draw: Draws): Member => {
    if (stream !== null) return etcdMember(stage, draw, stream);
    return kind === "library" && draw.chance(0.3) ? waitMember(stage, draw) : watchMember(stage, draw, kind);
  };
  for (let round = 0; round < rounds && stage.hasTime && failures.length === 0; round++) {
    const draw = new Draws(session, host);
    const leaving = sample(stage.random, [...members], departures);
    for (let count = round === 0 ? size : arrivals; count > 0; count--) members.add(join(draw));
    for (const member of leaving) if (members.delete(member)) member.stop();
    const revisions = await Promise.all(draw.some(1, kind === "etcd" ? 1 : 2, () => stage.write(session)));
    for (const revision of revisions) if (revision !== null) for (const member of members) member.onWritten?.(revision);
    stream?.requestProgress();
  }
  await stage.settle([...members], () => failures.length > 0);
  if (stream === null) for (const member of members) member.stop();
  else stream.disconnect();
  return failures.length === 0;
}

/** The ranges nest, overlap, touch and repeat. */
function drawKeys({ prefix, keys }: Stage, draw: Draws): Keys {
  if (draw.chance(0.1)) return { key: draw.of(keys) };
  const [start, end] = sample(draw.random, [...letters, "~"], 2).toSorted();
  return { start: `${prefix}${start}`, end: `${prefix}${end}`, isPrefix: false };
}

function etcdMember(stage: Stage, draw: Draws, stream: EtcdWatches): Member {
  const watch = drawWatch(draw, "etcd", drawKeys(stage, draw), 0.1);
  stream.create(watch);
  return {
    get isCurrent() {
      return watch.check.outstanding.length === 0;
    },
    stop: () => stream.cancel(watch),
  };
}

function watchMember(stage: Stage, draw: Draws, kind: WatcherKind): Member {
  const watch = drawWatch(draw, kind, draw.chance(0.5) ? stage.allKeys : drawKeys(stage, draw), 0.3);
  if (kind === "library" && draw.chance(0.7)) {
    // Equal watches share their requests.
    const twin = startWatch(stage, draw, kind, { ...watch, check: watch.check.twin() });
    stage.cluster.timeline.after(draw.roundTripsMs(draw.of([0.5, 0.5, 6])), () => twin.stop());
  }
  return startWatch(stage, draw, kind, watch);
}

function startWatch(stage: Stage, draw: Draws, kind: WatcherKind, watch: Watch): Member {
  const abort = new AbortController();
  let hasEnded = false;
  const onEnd = (error: ProaError | null): void => {
    hasEnded = true;
    checkWatchError(draw.session, watch, error);
  };
  const watching = (kind === "rest" ? watchHttp : watchLibrary)(draw, watch, abort.signal);
  stage.cluster.spawn(watching.then(() => null, asProaError).then(onEnd));
  return {
    get isCurrent() {
      return hasEnded || watch.check.outstanding.length === 0;
    },
    // Over the other protocols, a watch begins with the node's response.
    ...(kind === "library" && { onWritten: (revision: number) => watch.check.mustInclude(revision) }),
    stop: () => abort.abort(new ProaError("STOPPING", "the watch was closed")),
  };
}

/** A wait returns the first state that meets its condition, even if that state lasts for one revision. */
function waitMember(stage: Stage, draw: Draws): Member {
  const { library, reference, name } = draw.session;
  const { prefix } = stage;
  const key = draw.of(stage.keys);
  const condition = draw.of<{ key?: string; prefix?: string; value?: string; count?: number; gone?: boolean }>([
    { key, gone: draw.store.keys.has(key) },
    { key, value: draw.of(values) },
    { prefix, gone: draw.chance(0.7) },
    { prefix, count: draw.random.integer(2, stage.keys.length) },
  ]);
  /** Null if the condition does not hold. */
  const resultIn = (store: ReferenceStore): object | null => {
    const found = store.find(spanOf(condition.key === undefined ? stage.allKeys : { key }));
    const { value, gone = false, count = 1 } = condition;
    const wanted = found.filter(({ version }) => value === undefined || textOf(valueBytes(version)) === value);
    if (gone ? found.length > 0 : wanted.length < count) return null;
    return {
      revision: store.revision,
      count: found.length,
      item: condition.key === undefined ? null : itemOf(found[0]),
    };
  };
  const first = reference.position;
  let startMax = Infinity;
  let result: WaitResult | ProaError | null = null;
  /** The latest revision that the wait may return. A compaction may hide earlier states. */
  const dueRevision = (): number => {
    const { compactedRevision } = reference.store;
    const states = compactedRevision > draw.store.revision ? [] : reference.states.slice(first);
    return states.find((store) => store.revision >= startMax && resultIn(store) !== null)?.revision ?? Infinity;
  };
  const verify = (): void => {
    if (result === null || result instanceof ProaError) return;
    const isTrue = reference.states.slice(first).some((store) => matches(resultIn(store), result));
    check(
      isTrue && result.revision <= dueRevision(),
      "U7",
      () => `${name} waited for ${show(condition)} and got ${show(result)}, which is wrong or late`,
    );
  };
  const abort = new AbortController();
  const wait = async (): Promise<void> => {
    result = await library.waitFor(condition, { signal: abort.signal }).catch(asProaError);
    verify();
  };
  stage.cluster.spawn(wait());
  return {
    get isCurrent() {
      return result !== null || dueRevision() === Infinity;
    },
    onWritten(revision) {
      startMax = Math.min(startMax, revision - 1);
      verify();
    },
    stop: () => abort.abort(new ProaError("STOPPING", "the wait was aborted")),
  };
}
