/** Clients that watch the keys, or keep a copy of them, and compare what they receive with the ledger. */
import { type Session, errorOfCall, errorOfStatus } from "./session.ts";
import { WatchRequest, WatchResponse, type WatchCreateRequest } from "../../../protocols/etcd/proto/kv_messages.ts";
import { keyPrefix } from "./key_client.ts";
import { waitMs, between, happens } from "../../run/random_draws.ts";
import { type SpaceLedger, type KeyChange, textOfBytes, contentsText } from "../checks/ledger.ts";
import { check } from "../../run/violation.ts";
import { etcdPrefix } from "./key_protocols.ts";
import { decodeMessage } from "../../../protocols/etcd/mod.ts";
import { ProaError } from "../../../lib/errors.ts";
import { grpcCodes } from "../../../net/http2/mod.ts";

export const watcherKinds = ["library", "etcd", "follow"] as const;

export class Watcher {
  /** The revision at which the next change is expected, and how many changes of the ledger precede it. */
  private from = 2;
  private position = 0;
  /** What `follow` last yielded, and the earliest revision at which that was true. */
  private copy = { contents: "", revision: 1 };

  constructor(
    readonly session: Session,
    private readonly kind: (typeof watcherKinds)[number],
  ) {}

  /** Whether it has received everything. */
  get isCurrent(): boolean {
    const { ledger } = this;
    return this.kind === "follow"
      ? this.copy.contents === ledger.contentsAt(keyPrefix, Infinity)
      : this.next === undefined;
  }

  /** Never resolves. After an error, it resumes where it was, or at a later revision if that is compacted. */
  async run(): Promise<void> {
    const { session, kind } = this;
    for (;;) {
      const watch = kind === "follow" ? this.follow() : kind === "etcd" ? this.watchEtcd() : this.watchLibrary();
      const error = await watch.then(() => null, errorOfCall);
      if (error !== null)
        session.cluster.trace.note(
          this.from,
          () => `${session.name} is interrupted: ${[error.message, ...error.tried].join("; ")}`,
        );
      if (error?.code === "COMPACTED") this.from = Math.max(this.from + 1, error.revision ?? this.ledger.revision);
      else if (happens(session.random, 0.3)) this.rewind();
      await session.onError(error);
      await session.cluster.sleep(waitMs(session.random, 200));
    }
  }

  /** A new watch may start anywhere in the history. */
  private rewind(): void {
    this.from = this.session.random.integer(2, this.from);
    this.position = 0;
  }

  private get ledger(): SpaceLedger {
    return this.session.cluster.ledger.of(this.session.space);
  }

  private get next(): KeyChange | undefined {
    const { changes } = this.ledger;
    const isSkipped = (change?: KeyChange): boolean =>
      change !== undefined && (change.revision < this.from || !change.key.startsWith(keyPrefix));
    while (isSkipped(changes[this.position])) this.position++;
    return changes[this.position];
  }

  private onChange(revision: number, key: string, value: string | null): void {
    const { name, cluster, identity, space } = this.session;
    const { next } = this;
    const text = `${name} received ${key}=${value} at revision ${revision}`;
    cluster.trace.note(revision, () => text);
    const isNext = next?.revision === revision && next.key === key && next.value === value;
    check(isNext, "U5", () => `${text}, but the next change is at revision ${next?.revision} (U5)`);
    cluster.calls.checkAllowed({ identity, space, need: { access: "read", key } }, next.policyFloor, () => text);
    this.from = revision + 1;
  }

  private onProgress(revision: number): void {
    const { next } = this;
    const isComplete = next === undefined || next.revision > revision;
    check(isComplete, "U5", () => `${this.session.name} has missed the change at revision ${next?.revision} (U5)`);
  }

  private async watchLibrary(): Promise<void> {
    for await (const { revision, events } of this.session.library.watch(
      { prefix: keyPrefix },
      { from: this.from, progress: true },
    )) {
      for (const { key, now } of events) this.onChange(revision, textOfBytes(key), now?.text ?? null);
      this.onProgress(revision);
    }
  }

  /** Stays at one node for a while. An etcd client notices a silent connection by its pings. */
  private watchEtcd(): Promise<void> {
    const { session } = this;
    const { cluster, random } = session;
    const host = cluster.pickNode(random);
    return new Promise((resolve, reject) => {
      const request = { create_request: { ...etcdPrefix(keyPrefix), start_revision: this.from } as WatchCreateRequest };
      const cancel = session.stream(
        host,
        ["/etcdserverpb.Watch/Watch", WatchRequest],
        request,
        between(random, 200, 1500),
        {
          onMessage: (message) => {
            const {
              events,
              canceled,
              compact_revision: revision,
              cancel_reason: reason,
            } = decodeMessage(WatchResponse, message);
            for (const { type, kv } of events)
              if (kv !== null)
                this.onChange(kv.mod_revision, textOfBytes(kv.key), type === 0 ? textOfBytes(kv.value) : null);
            if (!canceled) return;
            cancel();
            reject(
              revision > 0
                ? new ProaError("COMPACTED", "compacted", { revision })
                : errorOfStatus({ code: grpcCodes.unavailable, message: reason }),
            );
          },
          onEnd: (status) => {
            if (status === null) resolve();
            else reject(errorOfStatus(status));
          },
        },
      );
    });
  }

  private async follow(): Promise<void> {
    const { ledger } = this;
    for await (const values of this.session.library.prefix(keyPrefix).follow()) {
      const contents = contentsText([...values].map(([key, value]) => [keyPrefix + key, value]));
      let { revision } = this.copy;
      while (revision <= ledger.revision && ledger.contentsAt(keyPrefix, revision) !== contents) revision++;
      check(
        revision <= ledger.revision,
        "U7",
        () => `${this.session.name} yielded "${contents}", which is wrong or outdated (U7)`,
      );
      this.copy = { contents, revision };
    }
  }
}
