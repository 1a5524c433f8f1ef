/** Writes and deletes the data through etcd's API, which both products serve. Every write is idempotent and retried. */
import type { Cluster, Member } from "./cluster.ts";
import { type Dataset, leaseCount, leasedKeys, quietKeys, type Span, valueOf } from "./data.ts";
import { call, keysOf, methods } from "./etcd_calls.ts";
import { Link, within } from "./link.ts";
import { messageOf, retry } from "./retry.ts";

const timeoutMs = 30_000;
const leaseSeconds = 30 * 86_400;

export async function loadData(cluster: Cluster, datasets: ReadonlyMap<string, Dataset>): Promise<void> {
  const ids = Array.from({ length: leaseCount }, (_, index) => index + 1);
  await writeAll({ cluster, space: "default", writers: 16 }, ids, async (link, ID) => {
    await call(link, methods.grant, { ID, TTL: leaseSeconds }).catch((error: unknown) => {
      if (!messageOf(error).includes("lease already exists")) throw error;
    });
  });
  await fill(cluster, "default", quietKeys);
  for (const [space, { small, large }] of datasets)
    for (const span of [...small, ...large]) await fill(cluster, space, span);
}

export function fill(cluster: Cluster, space: string, span: Span): Promise<void> {
  const { valueBytes: bytes } = span;
  const lease = span === leasedKeys ? 1 : 0;
  let variant = 0;
  return writeAll({ cluster, space, writers: 3 }, span.parts(Math.min(128, Math.floor(1e6 / bytes))), (link, part) => {
    const puts = part.keys.map((key) => ({
      key: Buffer.from(key),
      value: valueOf({ variant: variant++, bytes }),
      lease,
    }));
    return call(link, methods.txn, { success: puts.map((request_put) => ({ request_put })) });
  });
}

export function deleteRange(cluster: Cluster, space: string, range: Span["range"]): Promise<void> {
  return writeAll({ cluster, space, writers: 1 }, [range], (link) => call(link, methods.deleteRange, keysOf(range)));
}

let connections = 0;

/** After a failure, a writer moves to the next member. */
async function writeAll<T>(
  { cluster, space, writers }: { readonly cluster: Cluster; readonly space: string; readonly writers: number },
  items: readonly T[],
  write: (link: Link, item: T) => Promise<unknown>,
): Promise<void> {
  const connect = (): Link => {
    const ports = cluster.members[connections++ % cluster.members.length] as Member;
    return new Link({ ports, identity: cluster.identityOf("root"), space, timeoutMs });
  };
  const remaining = items.values();
  const writer = async (): Promise<void> => {
    let link = connect();
    const reconnect = (error: unknown): never => {
      link.close();
      link = connect();
      throw error;
    };
    try {
      for (const item of remaining)
        await retry("write the data", () => within(timeoutMs, write(link, item)).catch(reconnect));
    } finally {
      link.close();
    }
  };
  await Promise.all(Array.from({ length: writers }, writer));
}
