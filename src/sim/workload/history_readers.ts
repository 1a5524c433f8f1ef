/**
 * Clients that send historical queries to any node: keys at old revisions, the versions of a key, and every change, as
 * a watch does. A queue reader asks for keys in the order of their creation. All of them also cause the history to be
 * compacted while they read.
 */
import type { Random } from "../../lib/random.ts";
import { expiryAuthor, floorLevel, noAuthor } from "../../wire/mod.ts";
import { happens, pick, streamOf, waitMs } from "../run/random_draws.ts";
import type { Cluster } from "../world/cluster.ts";
import type { Host } from "../world/host.ts";
import type { CreatedQuery, ReadQuery, TurnQuery, WatchQuery } from "./queries.ts";
import type { KeySpan } from "./operations.ts";
import { startWallClocks } from "./wall_clocks.ts";
import { drawRange } from "./request_generator.ts";
import { authorOfClient, Requester } from "./requests.ts";

/** The first client number of history readers. The queue reader precedes them, above all other clients. */
const firstNumber = 101;

/** Starts the history readers of a run. They run until `isOver`. */
export function startHistoryReaders(cluster: Cluster, isOver: () => boolean): void {
  if (cluster.plan.historyReaders > 0) startWallClocks(cluster, isOver);
  for (let number = firstNumber; number < firstNumber + cluster.plan.historyReaders; number++)
    new HistoryReader(number, cluster, isOver, "history").pause();
  // Its responses have no pages, so it also runs with small pages. Only then does a node cache the order of a few keys.
  if (cluster.plan.hasQueueReader) new HistoryReader(firstNumber - 1, cluster, isOver, "queues").pause();
}

class HistoryReader {
  private readonly random: Random;
  private readonly requester: Requester;
  /** The watched range and the resume position, which the reader must not lose. */
  private watch: WatchQuery;
  /** The newest revision that it has seen. */
  private revision = 1;

  constructor(
    number: number,
    private readonly cluster: Cluster,
    private readonly isOver: () => boolean,
    private readonly subject: "history" | "queues",
  ) {
    const random = streamOf(cluster.plan.seed, `historian ${number}`);
    this.random = random;
    this.requester = new Requester(cluster, cluster.groups.of(0), number);
    this.watch = {
      kind: "changes",
      ...(happens(random, 0.6) ? { start: "a", end: "z" } : drawRange(random, cluster.plan)),
      only: pick(random, [null, null, null, "put", "delete"] as const),
      previous: happens(random, 0.5),
      from: { revision: 2, skip: 0 },
    };
  }

  /** Waits for a random time, then sends the next request. */
  pause(): void {
    const { timeline, plan } = this.cluster;
    timeline.after(waitMs(this.random, (this.subject === "history" ? 4 : 1) * plan.pauseMs), () => {
      if (!this.isOver()) this.sendNext();
    });
  }

  private sendNext(): void {
    const { random, cluster } = this;
    if (!cluster.isQuiet && happens(random, this.subject === "history" ? 0.08 : 0.03)) this.set();
    else if (this.subject === "history" && happens(random, 0.5)) this.resumeWatch();
    else {
      const query = this.subject === "history" ? this.drawQuery() : this.drawQueueQuery();
      this.sendQuery(query, happens(random, 0.5) ? "stale" : "linearizable");
    }
  }

  /** Resumes from the current position. Only a response advances the position, and a late response is ignored. */
  private resumeWatch(): void {
    const { watch } = this;
    this.sendQuery(watch, "stale", (next) => {
      if (this.watch === watch) this.watch = { ...watch, from: next };
    });
  }

  private sendQuery(
    query: ReadQuery,
    consistency: "stale" | "linearizable",
    onNext: (next: WatchQuery["from"]) => void = () => undefined,
  ): void {
    const { history, reference } = this.cluster.groups.of(0);
    const { floor } = history;
    this.requester.read(query, consistency, {
      host: this.chooseHost(),
      onResponse: ({ revision = 0, next }, index) => {
        if (consistency === "linearizable") history.checkFloor(floor, index);
        this.revision = Math.max(this.revision, reference.revisionAt(index));
        onNext(next ?? { revision: revision + 1, skip: 0 }); // after an error, skip what is compacted
      },
      onEnd: () => this.pause(),
    });
  }

  /** Lowers the history retention, so that requested revisions are soon compacted. */
  private set(): void {
    const { cluster, random } = this;
    const settings = happens(random, 0.2)
      ? { history_bytes: pick(random, [1024, 4096]) }
      : { history_revisions: pick(random, [1, 2, 5, 20, 100]) };
    const hasTimes = (cluster.leader?.node?.view(0).level ?? 0) >= floorLevel;
    const age = hasTimes && { history_age: pick(random, [0, 0, 0, 1]) };
    const call = { host: cluster.leader ?? this.chooseHost(), onEnd: () => this.pause() };
    this.requester.write([{ kind: "set", settings: { ...settings, ...age } }], call);
  }

  private drawQuery(): ReadQuery {
    const { random } = this;
    const key = pick(random, this.cluster.plan.keys);
    const recordKinds = this.cluster.plan.recordShare > 0 ? (["types", "types", "deployments"] as const) : [];
    const kind = pick(random, [
      "get",
      "range",
      "history",
      "lastWrite",
      "rangeHistory",
      "changes",
      ...recordKinds,
    ] as const);
    switch (kind) {
      case "types": {
        const [revision = null, since = null] = [0.5, 0.5].map((share) =>
          happens(random, share) ? this.drawRevision() : null,
        );
        return { kind, ...drawRange(random, this.cluster.plan), revision, since };
      }
      case "deployments":
        return { kind, ...drawRange(random, this.cluster.plan) };
      case "get":
        return { kind, key, revision: this.drawRevision() };
      case "range":
        return { kind, ...drawRange(random, this.cluster.plan), revision: this.drawRevision() };
      case "history": {
        const below = happens(random, 0.5) ? null : this.drawRevision();
        return { kind, key, below, limit: happens(random, 0.5) ? null : random.integer(1, 4) };
      }
      case "lastWrite":
        return { kind, key, revision: happens(random, 0.5) ? null : this.drawRevision() };
      case "rangeHistory":
        return {
          kind,
          ...drawRange(random, this.cluster.plan),
          below: this.drawRevision() + 1,
          after: happens(random, 0.7) ? 0 : this.drawRevision(),
          author: pick(random, [noAuthor, noAuthor, expiryAuthor, authorOfClient(random.integer(1, 3))]),
          limit: random.integer(1, 8),
        };
      case "changes": // in the middle of a revision
        return { ...this.watch, from: { revision: this.drawRevision(), skip: random.integer(0, 2) } };
    }
  }

  /** Most queries repeat one range, so that a node updates its cached order. Long bounds fill its cache. */
  private drawQueueQuery(): CreatedQuery | TurnQuery {
    const { random, cluster } = this;
    const allKeys = { start: "a", end: "z".repeat(happens(random, 0.9) ? 1 : random.integer(2, 4000)) };
    const { start, end } = happens(random, 0.8) ? allKeys : drawRange(random, cluster.plan);
    if (happens(random, 0.3)) return this.drawTurn({ start, end });
    return {
      kind: "created",
      start,
      end,
      revision: happens(random, 0.5) ? null : this.drawRevision(),
      order: pick(random, ["oldest", "newest"] as const),
      createdMin: happens(random, 0.7) ? 0 : this.drawCreation(),
      createdMax: happens(random, 0.6) ? Number.MAX_SAFE_INTEGER : this.drawCreation(),
      limit: pick(random, [1, 2, 3, 10]),
      keysOnly: happens(random, 0.3),
    };
  }

  private drawTurn(span: KeySpan): TurnQuery {
    const { random, cluster } = this;
    const queue = cluster.groups.of(0).reference.store.find(span);
    const own = queue.length > 0 ? pick(random, queue) : null;
    return {
      kind: "turn",
      ...span,
      key: own?.key ?? span.start,
      token: own !== null && happens(random, 0.85) ? own.version.createRevision : this.drawRevision(),
      lease: pick(random, [null, null, own?.version.lease || null, random.integer(1, 3)]),
      holders: pick(random, [1, 1, 2, 3]),
    };
  }

  /** A revision at or next to the creation of a live key. */
  private drawCreation(): number {
    const { random, cluster } = this;
    const version = cluster.groups.of(0).reference.store.keys.get(pick(random, cluster.plan.keys));
    return (version?.createRevision ?? this.drawRevision()) + random.integer(-1, 1);
  }

  /** Any past revision, with a bias to recent ones, and sometimes a future revision. */
  private drawRevision(): number {
    const { random, revision } = this;
    if (happens(random, 0.1)) return revision + random.integer(1, 3);
    return happens(random, 0.5) ? Math.max(1, revision - random.integer(0, 12)) : random.integer(1, revision);
  }

  private chooseHost(): Host {
    return pick(this.random, this.cluster.hosts);
  }
}
