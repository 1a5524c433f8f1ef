/** Leader election among clients: a lock whose holder publishes a value that other clients can observe. */
import type { CallOptions, ReadOptions } from "../calls.ts";
import type { KeyStore } from "../keys/key_store.ts";
import { bytesOf, type KeyValue } from "../keys/key_value.ts";
import { mirror } from "../watch/mirror.ts";
import { stoppable, withDeferredError } from "../watch/stoppable.ts";
import { lockKeyPrefix, type Lock, type LockOptions } from "./lock.ts";
import { hideFields } from "../../lib/hidden_fields.ts";

/** The leader of an {@link Election}. */
export interface Leader {
  /** The value that the leader campaigned with. */
  readonly value: string;
  /** A fencing token, higher than that of every earlier leader. */
  readonly token: number;
}

/** A leader election among clients, from `client.election`. Candidates become the leader in arrival order. */
export class Election {
  private readonly prefix: string;

  /** Programs call `client.election`. */
  constructor(
    private readonly client: KeyStore & { lock(name: string, options: LockOptions): Promise<Lock> },
    /** The name of the election, and of the lock whose queue it shares. */
    readonly name: string,
  ) {
    this.prefix = lockKeyPrefix(name);
    hideFields<Election>(this, ["name"]);
  }

  /** Resolves when this client is the leader. Releasing the lock resigns; its `lost` signal reports lost leadership. */
  async campaign(
    value: string,
    options: Pick<LockOptions, "ttlMs" | "timeoutMs" | "signal" | "onWaiting"> = {},
  ): Promise<Lock> {
    this.client.checkOptions("campaign", options);
    const { ttlMs, timeoutMs, signal, onWaiting } = options;
    return this.client.lock(this.name, { ttlMs, timeoutMs, signal, onWaiting, value: bytesOf(value, "value") });
  }

  /** The current leader; null if there is no candidate. */
  async leader(options: CallOptions = {}): Promise<Leader | null> {
    this.client.checkOptions("get", options, "leader");
    const { timeoutMs, signal, consistency, revision }: ReadOptions = options;
    const candidates: KeyValue[] = [];
    for await (const item of this.client.scan({ prefix: this.prefix }, { timeoutMs, signal, consistency, revision }))
      candidates.push(item);
    return leaderOf(candidates);
  }

  /** Yields the current leader, and then every change of leader. */
  observe(options: Pick<CallOptions, "signal"> = {}): AsyncGenerator<Leader | null, void, void> {
    return withDeferredError(() => {
      this.client.checkOptions("observe", options);
      return stoppable({ signal: options.signal }, (signal) => leadersOf(mirror(this.client, this.prefix, signal)));
    });
  }
}

async function* leadersOf(states: AsyncIterable<readonly KeyValue[]>): AsyncGenerator<Leader | null, void, void> {
  let token: number | undefined = 0;
  for await (const candidates of states) {
    const leader = leaderOf(candidates);
    if (leader?.token !== token) yield leader;
    token = leader?.token;
  }
}

function leaderOf(candidates: readonly KeyValue[]): Leader | null {
  const [first] = candidates.toSorted((a, b) => a.createRevision - b.createRevision);
  return first === undefined ? null : { value: first.text, token: first.createRevision };
}
