/**
 * The keys that the compacted revision changed, in order. etcd lets a watch start at that revision. Its puts can still be
 * read, and each other key in this list was deleted.
 */
import { crc32 } from "../lib/checksum.ts";
import { keyText } from "../wire/mod.ts";

export class CompactedKeys {
  /** Empty if the compaction did not retain the keys. Each compaction fills a new instance. */
  readonly keys: string[] = [];
  private checksum = 0;

  add(key: Uint8Array): void {
    this.keys.push(keyText(key));
    this.checksum = crc32(key, this.checksum);
  }

  hashNumbers(): readonly number[] {
    return this.keys.length === 0 ? [] : [this.keys.length, this.checksum];
  }
}
