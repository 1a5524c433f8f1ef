/** Finds the pairs of an import that the leader would refuse for what an apply has recorded, before any of them is written. */
import type { Pair } from "../../import/pair.ts";
import type { Client } from "../../../src/client/client.ts";
import type { DeployedPrefix } from "../../../src/client/keys/deployments.ts";
import { readDeployments, readTypes } from "../../../src/client/keys/types.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import { prefixEnd } from "../../../src/lib/bytes/key_order.ts";
import { SortedKeys } from "../../../src/lib/collections/sorted_keys.ts";
import { displayKey } from "../../../src/lib/text/key_text.ts";
import { anyValue, keysAbove, misfitError, misfitOf, type RecordedKeys } from "../../../src/lib/documents/misfits.ts";
import type { KeyType } from "../../../src/lib/documents/value_types.ts";
import { keyBytes, keyText } from "../../../src/wire/mod.ts";
import { isSkipped } from "./import_leases.ts";

export class ImportTypes {
  private readonly recorded: SortedKeys;
  /** The values that have been read, or that the import writes or deletes. */
  private readonly values = new Map<string, Uint8Array | null>();
  private readonly keys: RecordedKeys;

  /** An import needs no read permission. The records that its user may not read are left to the leader. */
  static async read(client: Client, prefix = ""): Promise<ImportTypes> {
    for (const start of [...new Set(["", prefix])].map((text) => Buffer.from(text))) {
      const range = { start, end: prefixEnd(start) };
      const read = await readTypes(client, range, { revision: null }).catch(nullIfForbidden);
      if (read === null) continue;
      return new ImportTypes(client, read.types ?? new Map(), await readDeployments(client, range));
    }
    return new ImportTypes(client, new Map(), []);
  }

  private constructor(
    private readonly client: Client,
    private readonly records: ReadonlyMap<string, KeyType>,
    readonly prefixes: readonly DeployedPrefix[],
  ) {
    const { values } = this;
    const names = prefixes.map((one) => keyText(one.prefix));
    const recorded = (this.recorded = new SortedKeys(records.keys()));
    this.keys = {
      recordOf: (key) => records.get(key) ?? null,
      recordedAbove: (key) => recorded.above(key),
      *recordsBelow(key) {
        for (const one of recorded.below(key)) {
          const record = records.get(one);
          if (record !== undefined) yield [one, record];
        }
      },
      valueOf: (key) => (values.has(key) ? (values.get(key) ?? null) : anyValue),
      keysAbove,
      keysBelow: (key) => recorded.below(key),
      isDeployed: (key) => names.some((one) => key.startsWith(one)),
    };
  }

  /** Throws the error that the leader would give. The import deletes `deleted` before it writes a key above or below one. */
  async check(pairs: readonly Pair[], deleted: readonly { readonly key: Uint8Array }[] = []): Promise<void> {
    const { values, keys } = this;
    if (this.records.size + this.prefixes.length === 0) return;
    for (const { key } of deleted) values.set(keyText(key), null);
    for (const { command, line } of pairs.filter((pair) => !isSkipped(pair))) {
      const put = { key: keyText(command.key), value: command.value, hasLease: (command.ttlMs ?? 0) > 0 };
      for (let misfit = misfitOf(put, keys); misfit !== null; misfit = misfitOf(put, keys)) {
        if (misfit.kind === "value" || values.has(misfit.other)) {
          const action = `import ${displayKey(command.key)}${line === 0 ? "" : ` from line ${line}`}`;
          throw misfitError(action, { key: put.key, misfit });
        }
        const stored = await this.client.get(keyBytes(misfit.other)).catch(nullIfForbidden);
        values.set(misfit.other, stored?.lease === 0 ? stored.value : null);
      }
      const isRelated = this.records.has(put.key) || this.recorded.hasBelow(put.key) || values.has(put.key);
      if (isRelated && command.ifRevision === null) values.set(put.key, put.hasLease ? null : put.value);
    }
  }

  /** Those of `deleted` that could be in the way of `pairs`. */
  obstacles<Item extends { readonly key: Uint8Array }>(pairs: readonly Pair[], deleted: readonly Item[]): Item[] {
    if (this.records.size === 0) return [];
    const written = new SortedKeys(pairs.filter((pair) => !isSkipped(pair)).map(({ command }) => keyText(command.key)));
    return deleted.filter(({ key }) => written.hasBelow(keyText(key)) || written.above(keyText(key)).length > 0);
  }
}

function nullIfForbidden(error: unknown): null {
  if (error instanceof ProaError && error.code === "FORBIDDEN") return null;
  throw error;
}
