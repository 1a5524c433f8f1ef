/**
 * Leader election: start this worker on several machines, and one of them works at a time. The fencing token rejects
 * late writes of a former leader.
 */
import { setTimeout } from "node:timers/promises";
import { connectFromEnv } from "proa";

const client = connectFromEnv();
const name = process.argv[2] ?? `worker ${process.pid}`;

for (;;) {
  const lock = await client.election("examples/worker").campaign(name, { ttlMs: 5000 });
  console.log(`${name} leads`);
  while (!lock.lost.aborted) {
    const { succeeded } = await client.txn({
      if: [{ key: lock.key, createRevision: lock.token }],
      then: [{ put: "examples/last-run", value: `${name} at ${new Date().toISOString()}` }],
    });
    if (!succeeded) break;
    await setTimeout(1000, undefined, { signal: lock.lost }).catch(() => undefined); // the lock was lost
  }
  console.log(`${name} no longer leads`);
  await lock.release();
}
