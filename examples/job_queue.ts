/**
 * A job queue that survives its workers. A worker claims a job under its lease, and the claim ends with that lease. A job
 * may be started twice, but is removed from the queue once.
 *
 *     job_queue.ts add resize-1 resize-2
 *     job_queue.ts work
 */
import { connectFromEnv } from "proa";

const client = connectFromEnv();
const [verb = "work", ...names] = process.argv.slice(2);

if (verb === "add") {
  await Promise.all(names.map((name) => client.put(`queue/jobs/${name}`, "todo", { ifAbsent: true })));
} else {
  const { id } = await client.lease.grant({ ttlMs: 10_000 });
  const lease = await client.lease.keepAlive(id);
  const changes = client.watch({ prefix: "queue/" }, { signal: lease.lost });
  try {
    await takeAll(id);
    while (!(await changes.next()).done) await takeAll(id); // a new job, or a claim that has ended
  } finally {
    await lease.revoke(); // frees unfinished jobs immediately
  }
}
client.close();

/** Runs every unclaimed job. */
async function takeAll(lease: number): Promise<void> {
  for await (const { keyText: job } of client.scan({ prefix: "queue/jobs/" }, { keysOnly: true })) {
    const name = job.slice("queue/jobs/".length);
    const claim = `queue/claims/${name}`;
    const claimed = await client.txn({
      if: [
        { key: job, exists: true },
        { key: claim, exists: false },
      ],
      then: [{ put: claim, value: `${process.pid}`, lease }],
    });
    if (!claimed.succeeded) continue; // another worker has it, or has done it
    console.log(`doing ${name}`);
    await client.txn({ if: [{ key: claim, lease }], then: [{ delete: job }, { delete: claim }] });
  }
}
