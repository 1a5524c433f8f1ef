/**
 * One stream of lease renewals. Renewals that arrive while a batch is being committed form the next batch, so throughput
 * does not depend on commit latency. Responses are sent in the order of the requests.
 */
import { ProaError } from "../../lib/errors.ts";
import { leaseError, readGranted, writeLease } from "../../wire/mod.ts";
import { type EtcdContext, headerOf } from "./context.ts";
import { etcdError, statusOfFailure } from "./errors.ts";
import { leaseOf } from "./key_values.ts";
import { keepKnown } from "./permission.ts";
import type { ResponseHeader } from "./proto/kv_messages.ts";
import type { Id } from "./proto/schema.ts";
import type { Sink, StreamReceiver } from "./rpc.ts";

/** Clients repeat unanswered renewals, so during an election several may wait for each lease. */
const waitingMax = 500_000;
/** Bounds the time for which one batch occupies the event loop. */
const batchMax = 4096;

export class KeepAlive implements StreamReceiver<{ readonly ID: Id }> {
  private readonly waiting: Id[] = [];
  private isRunning = false;
  private isHalfClosed = false;
  private isClosed = false;

  constructor(
    private readonly context: EtcdContext,
    private readonly sink: Sink<{ readonly header: ResponseHeader; readonly ID: Id; readonly TTL: number }>,
  ) {}

  message({ ID }: { readonly ID: Id }): void {
    if (this.isClosed) return;
    if (this.waiting.push(ID) > waitingMax) return this.fail(etcdError("tooManyRequests"));
    if (this.isRunning) return;
    this.isRunning = true;
    // The microtask runs after the other messages of the same packet were received.
    queueMicrotask(() => void this.run().catch((error: unknown) => this.fail(error)));
  }

  ended(): void {
    this.isHalfClosed = true;
    if (!this.isRunning) this.sink.end();
  }

  cancelled(): void {
    this.isClosed = true;
    this.waiting.length = 0;
  }

  private async run(): Promise<void> {
    while (this.waiting.length > 0) {
      const batch = this.waiting.splice(0, batchMax);
      // Taken first, so that a lease is never reported alive at a revision after its revocation.
      const header = headerOf(this.context);
      const ttls = await this.renew(batch).catch((error: unknown) => {
        if (error instanceof ProaError && error.code === "OUTCOME_UNKNOWN" && !this.isClosed) return this.renew(batch); // The leader failed.
        throw error;
      });
      keepKnown(this.context);
      for (const ID of batch) this.sink.send({ header, ID, TTL: ttls.get(ID) ?? 0 });
    }
    this.isRunning = false;
    if (this.isHalfClosed && !this.isClosed) this.sink.end();
  }

  /** Resolves with the TTL of each lease in seconds, which is 0 if the lease does not exist. */
  private renew(batch: readonly Id[]): Promise<ReadonlyMap<Id, number>> {
    const ids = new Set(batch);
    const ttls = new Map<Id, number>();
    return new Promise((resolve, reject) => {
      for (const id of ids)
        this.context.store.write(
          (writer) => writeLease(writer, { kind: "renew", id: leaseOf(id) }),
          (result) => {
            if (result instanceof ProaError) return reject(result);
            const error = result.status === "leaseNotFound" ? null : leaseError("renew the lease", result);
            if (error !== null) return reject(error);
            ttls.set(id, result.status === "ok" ? Math.round(readGranted(result).ttlMs / 1000) : 0);
            if (ttls.size === ids.size) resolve(ttls);
          },
        );
    });
  }

  private fail(error: unknown): void {
    this.cancelled();
    this.sink.end(statusOfFailure(error, this.context.user));
  }
}
