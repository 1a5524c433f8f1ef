/** Follows the responses of `etcdctl get` and `proa kv ls --json`, to find out whether a dump lacks keys. */
import type { Gap } from "./pair.ts";
import { bytesOfJson, percentDecode } from "../../src/lib/key_text.ts";

/** A response that announced more keys. */
interface OpenPage extends Gap {
  /** How many keys etcd left out; null if the response has no count. */
  readonly remaining: number | null;
  /** The key at which proa continues, percent-encoded. */
  readonly next: unknown;
}

export class DumpPages {
  private keys = 0;
  private firstKey: Uint8Array | null = null;
  private open: OpenPage | null = null;
  /** An earlier response that the following response did not continue. */
  private abandoned: Gap | null = null;

  /** Null if no response so far lacks keys. */
  get gap(): Gap | null {
    return this.abandoned ?? this.open;
  }

  /** Counts an element of `kvs`. */
  addKey(record: Readonly<Record<string, unknown>>): void {
    if (this.keys++ === 0) this.firstKey = bytesOfJson("key", record);
  }

  /** Takes the other fields of the response, after its keys. etcd's HTTP gateway writes numbers as strings. */
  endPage({ more, count, next }: Readonly<Record<string, unknown>>, line: number): void {
    const { keys, open } = this;
    const total = count === undefined ? null : Number(count);
    if (open !== null && !this.continues(open, total)) this.abandoned ??= open;
    const remaining = total === null ? null : total - keys;
    const isShort = remaining !== null && remaining > 0;
    const reason = isShort ? `the dump holds ${keys} of ${total} keys` : "the dump says that more keys follow";
    this.open = isShort || more === true ? { line, reason, remaining, next } : null;
    [this.keys, this.firstKey] = [0, null];
  }

  private continues({ remaining, next }: OpenPage, total: number | null): boolean {
    // With --from-key, a page may repeat the last key of the previous page.
    if (remaining !== null) return total === remaining || total === remaining + 1;
    const start = typeof next === "string" ? percentDecode(next) : null;
    return start !== null && Buffer.compare(this.firstKey ?? start, start) >= 0;
  }
}
