/** Compares the keys of an import with the store, for `--dry-run` and `--delete`. */
import type { Pair } from "../../import/pair.ts";
import type { Change } from "./changes.ts";
import type { Client } from "../../../src/client/client.ts";
import type { KeyValue } from "../../../src/client/keys/key_value.ts";
import { isLockKey } from "../../../src/client/leases/lock.ts";

export interface Plan {
  /** The revision at which the store was read. */
  readonly revision: number;
  /** The pairs that change something. */
  readonly writes: readonly Pair[];
  /** Keys under the prefix that the input does not have. */
  readonly extra: readonly KeyValue[];
  /** All differences, in key order. */
  readonly changes: readonly Change[];
}

const getsMax = 500;

/** `deletePrefix`: the prefix whose other keys are to be deleted; null for none. */
export async function planImport(client: Client, pairs: readonly Pair[], deletePrefix: string | null): Promise<Plan> {
  const revision = await client.revision();
  const stored = new Map<string, KeyValue>();
  if (deletePrefix !== null) {
    for await (const item of client.scan({ prefix: deletePrefix }, { revision })) stored.set(nameOf(item), item);
  } else {
    for (let at = 0; at < pairs.length; at += getsMax) {
      const gets = pairs.slice(at, at + getsMax).map(({ command }) => client.get(command.key, { revision }));
      for (const item of await Promise.all(gets)) if (item !== null) stored.set(nameOf(item), item);
    }
  }
  const winners = new Map<string, Pair>();
  for (const pair of pairs) {
    const [name, { ifRevision }] = [nameOf(pair.command), pair.command];
    if (ifRevision === null || (!winners.has(name) && ifRevision === (stored.get(name)?.modRevision ?? 0)))
      winners.set(name, pair);
  }
  const writes = [...winners.values()].filter(({ command }) => {
    const item = stored.get(nameOf(command));
    return item?.lease !== 0 || command.ttlMs !== undefined || Buffer.compare(item.value, command.value) !== 0;
  });
  const listed = new Set(pairs.map(({ command }) => nameOf(command)));
  const extra = [...stored.values()].filter((item) => !listed.has(nameOf(item)) && !isLockKey(item.key));
  const changes = [
    ...writes.map(({ command }) => ({ key: command.key, before: stored.get(nameOf(command)) ?? null, after: command })),
    ...extra.map((item) => ({ key: item.key, before: item, after: null })),
  ];
  return { revision, writes, extra, changes: changes.sort((a, b) => Buffer.compare(a.key, b.key)) };
}

function nameOf({ key }: { readonly key: Uint8Array }): string {
  return Buffer.from(key).toString("latin1");
}
