/** Clients that watch keys through the library, server-sent events or the etcd API. */
import { asProaError, ProaError, errorFromJson } from "../../../lib/errors.ts";
import { grpcCodes } from "../../../net/http2/mod.ts";
import { WatchCreateRequest, type WatchResponse } from "../../../protocols/etcd/proto/kv_messages.ts";
import { keyBytes } from "../../../wire/mod.ts";
import { between, happens, waitMs } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { spanOf } from "../../workload/operations.ts";
import { Draws, type Range } from "../calls/draws.ts";
import { drawMessage, etcdRangeOf, keyValueOf } from "../calls/etcd.ts";
import { httpRequestOf, keyFields, keyParameters } from "../calls/http.ts";
import { versionJson } from "../calls/key_routes.ts";
import { itemOf, selectionOf } from "../calls/library_calls.ts";
import { type EventOf, WatchCheck } from "../checks/watch_check.ts";
import { type Session, errorOfStatus } from "./session.ts";

export const watcherKinds = ["library", "rest", "etcd"] as const;
type WatcherKind = (typeof watcherKinds)[number];

/** Without faults, a change reaches a watch that is up to date within this time. Milliseconds. */
const deliveryMs = 500;

const eventForms: Readonly<Record<WatcherKind, EventOf>> = {
  library: ({ key, version, previous }) => ({
    ...{ kind: version === null ? "delete" : "put", key: keyBytes(key) },
    ...{ now: itemOf({ key, version }), previous: itemOf({ key, version: previous }) },
  }),
  rest: ({ key, version, previous, revision }) => ({
    ...{ type: version === null ? "delete" : "put", ...keyFields({ key }), mod_revision: revision },
    ...{ ...versionJson(version), previous: versionJson(previous) },
  }),
  etcd: ({ key, version, previous, revision }) => ({
    type: version === null ? 1 : 0,
    kv: keyValueOf(key, version) ?? { key: keyBytes(key), mod_revision: revision },
    prev_kv: keyValueOf(key, previous),
  }),
};

/** One watch, which may span several connections. */
interface Watch {
  readonly keys: Range | { readonly key: string };
  readonly check: WatchCheck;
  /** The start that was first asked for; undefined: now. */
  readonly from: number | undefined;
  readonly initial: boolean;
  /** The id of the last server-sent event that had one. */
  lastEventId?: string;
}

export class Watcher {
  private watches: Watch[] = [];
  private abort = new AbortController();
  private isStopped = false;
  private heardAt = 0;

  constructor(
    readonly session: Session,
    private readonly kind: WatcherKind,
  ) {}

  /** Whether it has received everything. */
  get isCurrent(): boolean {
    return this.watches.every((watch) => watch.check.outstanding.length === 0);
  }

  /** Stays at one node for a while, and then resumes its watches or starts others. */
  async run(): Promise<void> {
    const { session, kind } = this;
    const { cluster, random } = session;
    while (!this.isStopped) {
      const draw = new Draws(session);
      const isKept = (watch: Watch): boolean =>
        watch.check.hasPosition &&
        (kind !== "rest" || (watch.lastEventId ?? watch.from) !== undefined) &&
        (cluster.haveFaultsEnded || draw.chance(0.6));
      this.watches = this.watches.filter(isKept);
      const [watch = this.addWatch(draw)] = this.watches;
      const abort = (this.abort = new AbortController());
      const timer = cluster.timeline.after(between(random, 100, kind === "library" ? 8000 : 2500), () => {
        this.checkDelay();
        abort.abort(new ProaError("STOPPING", "the watch was closed"));
      });
      this.heardAt = draw.startedAt;
      const watching =
        kind === "etcd"
          ? this.watchEtcd(draw)
          : kind === "rest"
            ? this.watchHttp(draw, watch)
            : this.watchLibrary(draw, watch);
      const error = await watching.then(() => null, asProaError);
      timer.cancel();
      cluster.trace.note(
        watch.check.from,
        () => `${session.name} is interrupted: ${error?.message ?? "the stream has ended"}`,
      );
      const isWrong = ["FUTURE_REVISION", "INVALID_REQUEST", "INTERNAL"].includes(error?.code ?? "");
      const { user, token } = session.identity;
      const isWronglyDenied =
        error?.exit === 8 && user === "root" && token === undefined && cluster.isCalm(session.space);
      check(!isWrong && !isWronglyDenied, "U5", () => `${session.name} failed: ${error?.message}`);
      if (error?.code === "COMPACTED") this.onCompacted(watch);
      await session.onError(error);
      await session.sleep(waitMs(random, 200));
    }
  }

  stop(): void {
    this.isStopped = true;
    this.abort.abort(new ProaError("STOPPING", "the watch was closed"));
  }

  private addWatch(draw: Draws): Watch {
    const keys = draw.chance(0.2) ? { key: draw.key() } : draw.range();
    const filter = {
      span: spanOf(keys),
      only: draw.of([undefined, undefined, undefined, "put", "delete"]),
      previous: draw.chance(0.4),
    };
    const from = draw.chance(0.6) ? Math.min(draw.revision(), draw.store.revision) + 1 : undefined;
    const initial = from === undefined && this.kind !== "etcd" && draw.chance(0.5);
    const watch = { keys, from, initial, check: new WatchCheck(this.session, filter, from, eventForms[this.kind]) };
    this.session.cluster.trace.note(
      from ?? 0,
      () => `${this.session.name} watches ${JSON.stringify({ filter, from, initial })}`,
    );
    watch.check.outlivesToken = this.kind === "etcd";
    this.watches.push(watch);
    return watch;
  }

  private onRevision(watch: Watch, revision: number, events: readonly unknown[]): void {
    if (events.length > 0) this.heardAt = this.session.cluster.timeline.now;
    watch.check.onRevision(revision, events);
  }

  private onCompacted(watch: Watch): void {
    watch.check.onCompacted();
    this.watches = this.watches.filter((other) => other !== watch);
  }

  private checkDelay(): void {
    const { cluster, space, name } = this.session;
    const dueAt = cluster.timeline.now - deliveryMs;
    if (!cluster.isCalm(space) || this.heardAt > dueAt || this.isStopped) return;
    const due =
      cluster.ledger.of(space).reference.states.findLast(({ entry }) => entry.startedAt < dueAt)?.revision ?? 0;
    const late = this.watches.flatMap((watch) => watch.check.outstanding).find(({ revision }) => revision <= due);
    check(late === undefined, "U7", () => `${name} still waits for revision ${late?.revision}, without a fault`);
  }

  private async watchLibrary(draw: Draws, watch: Watch): Promise<void> {
    const { keys, check: expected } = watch;
    const { only, previous } = expected.filter;
    const start = expected.hasPosition ? { from: expected.from } : { initial: watch.initial };
    const options = { ...start, only, previous, progress: draw.chance(0.5), signal: this.abort.signal };
    let existing: unknown[] | null = start.initial === true ? [] : null;
    for await (const step of this.session.library.watch(
      "key" in keys ? { key: keyBytes(keys.key) } : selectionOf(keys),
      options,
    )) {
      if (existing === null) this.onRevision(watch, step.revision, step.events);
      else if (step.initial === true) for (const event of step.events) existing.push(event);
      else {
        expected.onInitial(step.revision, existing);
        existing = null;
      }
    }
  }

  /** As a browser does, it repeats the first request with the id of the last event. */
  private async watchHttp(draw: Draws, watch: Watch): Promise<void> {
    const { session } = this;
    const { keys, from, initial, lastEventId, check: expected } = watch;
    const { only, previous } = expected.filter;
    const query = { ...keyParameters(keys), from, initial, only, previous, progress: draw.chance(0.5) };
    let events: unknown[] = [];
    const onBlock = (block: string): void => {
      const [, data] = /^data: (.*)$/m.exec(block) ?? [];
      if (data === undefined) return;
      const json = JSON.parse(data) as { revision: number; events?: unknown[]; initial?: true; more?: true };
      const error = errorFromJson(json, { code: "INTERNAL" });
      if (error !== null) throw error;
      const [, id] = /^id: (.*)$/m.exec(block) ?? [];
      check(
        id === (json.more ? undefined : `${json.revision}`),
        "U5",
        () => `${session.name} received the id ${id} for ${data}`,
      );
      for (const event of json.events ?? []) events.push(event);
      if (id === undefined) return;
      if (json.initial === true && watch.lastEventId === undefined) expected.onInitial(json.revision, events);
      else this.onRevision(watch, json.revision, events);
      [watch.lastEventId, events] = [id, []];
    };
    const take = async (body: ReadableStream<Uint8Array>): Promise<void> => {
      expected.startMax = Math.min(
        expected.startMax,
        session.cluster.ledger.of(session.space).reference.store.revision + 1,
      );
      for await (const chunk of body) {
        try {
          Buffer.from(chunk).toString().split("\n\n").forEach(onBlock);
        } catch (error) {
          if (!(error instanceof ProaError)) session.cluster.fail(error); // the client takes it for a failed connection
          throw error;
        }
      }
    };
    const request = httpRequestOf("GET /v1/watch", {
      query,
      headers: lastEventId === undefined ? {} : { "last-event-id": lastEventId },
    });
    await session.http(draw.host, { ...request, take }, undefined, this.abort.signal);
  }

  /** Several watches share the stream, on which the client also cancels watches and asks for progress. */
  private watchEtcd(draw: Draws): Promise<void> {
    const { session } = this;
    const { cluster, random } = session;
    const { promise, resolve, reject } = Promise.withResolvers<undefined>();
    const watchesMax = draw.of([2, 2, 4, 12]);
    const [requested, open] = [new Array<Watch>(), new Map<unknown, Watch>()];
    const onResponse = ({
      header,
      watch_id: id,
      created,
      canceled,
      compact_revision,
      cancel_reason,
      events,
    }: WatchResponse): void => {
      const revision = header?.revision ?? 0;
      if (created && canceled) return reject(errorOfStatus({ code: grpcCodes.unavailable, message: cancel_reason }));
      if (id === -1) return open.forEach((watch) => this.onRevision(watch, revision, []));
      const watch = created ? requested.shift() : open.get(id);
      check(
        watch !== undefined && created !== open.has(id),
        "U5",
        () => `${session.name} did not expect the watch ID ${id}`,
      );
      if (created) {
        open.set(id, watch);
        if (!watch.check.hasPosition) watch.check.from = watch.check.startMax = revision + 1;
      } else if (canceled) {
        open.delete(id);
        if (compact_revision > 0) this.onCompacted(watch);
      } else if (events.length === 0) this.onRevision(watch, revision, []);
      for (const [each, group] of Map.groupBy(events, ({ kv }) => kv?.mod_revision ?? 0))
        this.onRevision(watch, each, group);
    };
    const stream = session.open(draw.host, "Watch/Watch", Infinity, {
      onMessage: (message) => onResponse(message as WatchResponse),
      onEnd: (status) => reject(errorOfStatus(status)),
    });
    const create = (watch: Watch): void => {
      const { filter, hasPosition, from } = watch.check;
      const filters = filter.only === undefined ? [] : [filter.only === "put" ? 1 : 0];
      const fields = {
        ...etcdRangeOf(watch.keys),
        filters,
        prev_kv: filter.previous,
        start_revision: hasPosition ? from : 0,
      };
      this.heardAt = cluster.timeline.now;
      requested.push(watch);
      stream.send({
        create_request: drawMessage(draw, WatchCreateRequest, { ...fields, progress_notify: draw.chance(0.4) }),
      });
      if (happens(random, 0.4)) stream.send({ progress_request: {} });
    };
    const act = (): void => {
      const victim = open.size === 0 ? undefined : draw.of([...open]);
      if (happens(random, 0.4) || cluster.haveFaultsEnded) stream.send({ progress_request: {} });
      else if (this.watches.length < watchesMax) create(this.addWatch(new Draws(session, draw.host)));
      else if (victim !== undefined) {
        this.watches = this.watches.filter((watch) => watch !== victim[1]);
        stream.send({ cancel_request: { watch_id: Number(victim[0]) } });
      }
      next = cluster.timeline.after(waitMs(random, 600 / watchesMax), act);
    };
    let next = cluster.timeline.after(waitMs(random, 100), act);
    while (this.watches.length < watchesMax / 2 && !cluster.haveFaultsEnded) this.addWatch(draw);
    this.watches.forEach(create);
    this.abort.signal.addEventListener("abort", () => resolve(undefined), { once: true });
    return promise.finally(() => {
      next.cancel();
      stream.disconnect();
    });
  }
}
