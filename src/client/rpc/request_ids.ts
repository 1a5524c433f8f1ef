/** Generates the request ids of one client's writes (rule C1): a unique session name and an increasing number. */
import type { RequestId } from "../../wire/mod.ts";

/** A new session starts after this many entries, because the store is more likely to have forgotten an old one. */
const entriesMax = 1000;

export class RequestIds {
  private readonly session: string;
  private born = -Infinity;
  private lastSeq = 0;

  constructor() {
    const name = crypto.getRandomValues(new Uint8Array(10));
    this.session = Array.from(name, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }

  /** A new request id. `appliedIndex` is the latest applied index that a node reported. */
  next(appliedIndex: number): RequestId {
    if (Math.abs(appliedIndex - this.born) > entriesMax) this.born = appliedIndex;
    return { born: this.born, session: this.session, seq: ++this.lastSeq };
  }

  /** Like {@link next}, but starts a new session. Used after a request was rejected because of its session. */
  renewed(appliedIndex: number): RequestId {
    this.born = appliedIndex;
    return this.next(appliedIndex);
  }
}
