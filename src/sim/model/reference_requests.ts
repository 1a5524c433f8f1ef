/** The request ids that a store remembers (I10): an independent model of src/store/sessions.ts. */
import type { Index } from "../../raft/mod.ts";
import { type RequestId, requestIdText } from "../../wire/mod.ts";

export class ReferenceRequests {
  /** Every request that has taken effect, oldest first. */
  private readonly applied: RequestId[] = [];
  /** Every change, so that an earlier state can be rebuilt. */
  private readonly changes: { readonly index: Index; readonly repeat: (requests: ReferenceRequests) => void }[] = [];
  private readonly indexes = new Map<string, Index>();
  /** The sessions that have a stored response. */
  private readonly sessions = new Map<string, { responses: number; evictedSeq: number }>();
  private evicted = 0;
  /** An unknown session that began before this index may have been evicted. */
  private bornMin = 0;

  indexOf(id: RequestId): Index | undefined {
    return this.indexes.get(requestIdText(id));
  }

  /** Whether the request takes effect in entry `index`. It does not if it may have taken effect before. */
  admit(id: RequestId, index: Index, responsesMax: number): boolean {
    const known = this.sessions.get(sessionOf(id));
    const mayBeEvicted = known === undefined ? id.born < this.bornMin : id.seq <= known.evictedSeq;
    if (id.born >= index || mayBeEvicted || this.indexOf(id) !== undefined) return false;
    this.indexes.set(requestIdText(id), index);
    this.applied.push(id);
    this.changes.push({ index, repeat: (requests) => requests.admit(id, index, responsesMax) });
    this.sessions.set(sessionOf(id), { responses: (known?.responses ?? 0) + 1, evictedSeq: known?.evictedSeq ?? 0 });
    for (const oldest of this.applied.slice(this.evicted, -responsesMax)) this.evict(oldest);
    return true;
  }

  /** The leader's command in entry `index`. The first request that took effect has the number 1. */
  evictUpTo(number: number, index: Index): void {
    this.changes.push({ index, repeat: (requests) => requests.evictUpTo(number, index) });
    for (const oldest of this.applied.slice(this.evicted, number)) this.evict(oldest);
  }

  /** The requests as they were after entry `index`. */
  at(index: Index): ReferenceRequests {
    const earlier = new ReferenceRequests();
    for (const change of this.changes) if (change.index <= index) change.repeat(earlier);
    return earlier;
  }

  private evict(id: RequestId): void {
    this.evicted++;
    const session = this.sessions.get(sessionOf(id));
    if (session !== undefined && --session.responses > 0) session.evictedSeq = Math.max(session.evictedSeq, id.seq);
    else {
      this.sessions.delete(sessionOf(id));
      this.bornMin = Math.max(this.bornMin, id.born + 1);
    }
  }
}

function sessionOf({ born, session }: RequestId): string {
  return `${born}-${session}`;
}
