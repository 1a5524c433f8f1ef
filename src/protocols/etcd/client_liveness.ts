/** The reads and polls of a call that may wait for hours, and that end when its client disconnects. */
import { ByteReader } from "../../lib/byte_reader.ts";
import { ProaError } from "../../lib/errors.ts";
import type { WatchPoll } from "../../service/request.ts";
import { ClientWork } from "../../service/work.ts";
import {
  type ChangesResponse,
  type KeyRange,
  readChangesResponse,
  readTurnResponse,
  type Turn,
  type TurnQuery,
} from "../../wire/mod.ts";
import type { EtcdContext } from "./context.ts";
import type { RpcCall } from "./rpc.ts";
import type { StoreAccess } from "./store_access.ts";

export type QueueCall = Pick<RpcCall, "context" | "client">;

/** The timeout of one poll. Milliseconds. */
const waitMs = 60_000;

/** Tracks whether the client of a call is still connected. Must be created before the first await. */
export class ClientLiveness {
  isDisconnected = false;
  private wake: () => void = () => undefined;

  readonly disconnect = (): void => {
    this.isDisconnected = true;
    this.wake();
  };

  /**
   * Runs `read` within the memory budget. Each read has a reservation of its own, because the call may wait for hours
   * between two reads. Null if the client has disconnected.
   */
  async read<T>({ context, client }: QueueCall, read: (store: StoreAccess) => Promise<T>): Promise<T | null> {
    if (this.isDisconnected) return null;
    using memory = context.service.memory.open(new ClientWork(context.user, client));
    this.wake = () => memory.abandon();
    const result = await read(context.store.within(memory)).catch((error: unknown) => {
      if (this.isDisconnected && error instanceof ProaError) return null;
      throw error;
    });
    return memory.isAbandoned ? null : result;
  }

  /** If the client may be gone, waits until that is known, and returns true. */
  async resolveDoubt({ context, doubtMs }: RpcCall): Promise<boolean> {
    const delayMs = doubtMs?.() ?? 0;
    if (delayMs === 0 || this.isDisconnected) return false;
    const { clock } = context.service;
    await new Promise<void>((resolve) => {
      const cancel = clock.at(clock.now() + delayMs, resolve);
      this.wake = () => {
        cancel();
        resolve();
      };
    });
    return true;
  }

  /** The next changes in a range after `revision`; null if the client disconnects or the poll times out. */
  async changes(context: EtcdContext, range: KeyRange, revision: number): Promise<ChangesResponse | null> {
    const from = { revision: revision + 1, skip: 0 };
    const body = await this.poll(context, { query: { kind: "changes", from, only: null, previous: false, ...range } });
    return body === null ? null : readChangesResponse(body);
  }

  /** Waits for the turn of a key. Returns `waiting` if the client disconnects or the poll times out. */
  async turn(context: EtcdContext, query: TurnQuery): Promise<Turn | null> {
    const { router, group } = context.service;
    const body = await this.poll(context, { query, onIdle: () => !router.outages.has(group) });
    return body === null ? "waiting" : readTurnResponse(new ByteReader(body)).turn;
  }

  private poll({ poll, user }: EtcdContext, request: Pick<WatchPoll, "query" | "onIdle">): Promise<Uint8Array | null> {
    if (this.isDisconnected) return Promise.resolve(null);
    return new Promise((resolve, reject) => {
      const cancel = poll({ ...request, timeoutMs: waitMs, caller: user }, (outcome) => {
        if (outcome.kind === "failed") reject(outcome.error);
        else resolve(new Uint8Array(outcome.body));
      });
      this.wake = () => {
        cancel();
        resolve(null);
      };
    });
  }
}
