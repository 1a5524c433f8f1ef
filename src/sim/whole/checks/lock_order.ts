/** Checks that the contenders of one lock get it in the order of their arrival, and as soon as it is their turn (U6). */
import type { Reference } from "../../model/reference.ts";
import type { ReferenceStore } from "../../model/reference_store.ts";
import { check } from "../../run/violation.ts";
import type { FoundKey } from "../../workload/versions.ts";
import { limitOf, lockQueueIn } from "../clients/lock_holders.ts";

export interface Contender {
  readonly name: string;
  /** It may hold the lock while fewer entries than this are older than its own, and all of them share this number. */
  readonly holders: number;
  /** False once it holds the lock, has given up, or is frozen. */
  readonly isWaiting: boolean;
  owns(entry: FoundKey): boolean;
}

export class LockOrder {
  private readonly firstPosition: number;
  /** By token, when a waiting entry was first seen to have its turn. */
  private readonly dueSince = new Map<number, number>();
  private readonly queues = new Map<ReferenceStore["keys"], readonly FoundKey[]>();

  constructor(
    private readonly reference: Reference,
    private readonly lockName: string,
  ) {
    this.firstPosition = reference.position;
  }

  /** The current entry of a contender. */
  entryOf(contender: Contender): FoundKey | undefined {
    return this.queueIn(this.reference.store).find((entry) => contender.owns(entry));
  }

  /** Whether the contender has had an entry with fewer than `places` older entries, in any state so far. */
  wasWithin(places: number, contender: Contender, token?: number): boolean {
    const isOwn = (entry: FoundKey): boolean =>
      contender.owns(entry) && (token === undefined || entry.version.createRevision === token);
    const states = this.reference.states.slice(this.firstPosition);
    return states.findLast((store) => this.headIn(store, places).some(isOwn)) !== undefined;
  }

  /** Older entries never return, so a turn in one state excludes all clients that have arrived later. */
  checkGrant(contender: Contender, token?: number): void {
    const isInTurn = this.wasWithin(contender.holders, contender, token);
    check(isInTurn, "U6", () => `${contender.name} got the lock ${this.lockName} out of turn`);
  }

  /** The token of the contender's entry if it is its turn but it still waits. */
  dueToken(contender: Contender): number | undefined {
    if (!contender.isWaiting) return undefined;
    const head = this.headIn(this.reference.store, contender.holders);
    return head.find((entry) => contender.owns(entry))?.version.createRevision;
  }

  /** Fails if a contender still waits `limitMs` after the first call that saw its turn. */
  checkWaiter(contender: Contender, now: number, limitMs: number): void {
    const token = this.dueToken(contender);
    if (token === undefined) return;
    const since = this.dueSince.getOrInsert(token, now);
    check(now - since <= limitMs, "U6", () => `${contender.name} still waits ${now - since} ms after its turn came`);
  }

  /** The first entries. The places of a semaphore end at an entry of etcd, which is exclusive. */
  private headIn(store: ReferenceStore, places: number): readonly FoundKey[] {
    const head = this.queueIn(store).slice(0, places);
    const end = places === 1 || places === Infinity ? -1 : head.findIndex((entry) => limitOf(entry) !== places);
    return end === -1 ? head : head.slice(0, end);
  }

  private queueIn(store: ReferenceStore): readonly FoundKey[] {
    return this.queues.getOrInsertComputed(store.keys, () => lockQueueIn(store, this.lockName));
  }
}
