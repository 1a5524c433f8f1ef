/** The queue for password hashing, and bcrypt without a native implementation. */
import { expect, test } from "bun:test";
import { stat } from "node:fs/promises";
import { hashLimitsFor, HashQueue } from "../../src/auth/hash_queue.ts";
import { digestOf, isPassword } from "../../src/auth/passwords.ts";
import type { ProaError } from "../../src/lib/errors.ts";
import { compareInWorker } from "../../src/runtime/bcrypt.ts";

/** Queues a job for each `source/user`. Returns the jobs in the order in which they ran, and the error codes. */
async function run(queue: HashQueue, jobs: readonly string[]): Promise<{ ran: string[]; refused: string[] }> {
  const outcome = { ran: [] as string[], refused: [] as string[] };
  await Promise.all(
    jobs.map((job) => {
      const [from = "", user = ""] = job.split("/");
      return queue
        .run({ from, user }, () => Promise.resolve(outcome.ran.push(job)))
        .catch((error: unknown) => outcome.refused.push(`${job} ${(error as ProaError).code}`));
    }),
  );
  return outcome;
}

const limits = { runningMax: 1, waitingMax: 6, waitingOfUserMax: 3, waitMsMax: Infinity };

test("schedules sources and their users round-robin, within the queue limits", async () => {
  expect(await run(new HashQueue(limits), ["a/x", "a/x", "a/x", "a/x", "a/x", "a/y", "b/z", "b/z", "c/z"])).toEqual({
    ran: ["a/x", "a/x", "b/z", "a/y", "b/z", "a/x", "a/x"],
    refused: ["a/x OVERLOADED", "c/z OVERLOADED"],
  });
});

test("rejects a job that has waited too long", async () => {
  expect((await run(new HashQueue({ ...limits, waitMsMax: -1 }), ["a/x"])).refused).toEqual(["a/x OVERLOADED"]);
});

test("hashing leaves one thread of the pool free", async () => {
  const pools = [
    hashLimitsFor(1, undefined),
    hashLimitsFor(2, "8"),
    hashLimitsFor(8, "2"),
    hashLimitsFor(8, undefined),
  ];
  expect(pools.map(({ runningMax }) => runningMax)).toEqual([1, 1, 1, 2]);
  let finished = 0;
  const digests = Array.from({ length: 8 }, () => digestOf("a").then(() => finished++));
  await new Promise((resolve) => setImmediate(resolve));
  await stat(".");
  expect(finished).toBeLessThan(4);
  await Promise.all(digests);
});

const hashes = {
  pässword: "$2b$04$EBrTM/9lL8Os5Dx2NChMq.VNNHURlk.1mmkpUuePQDq..DSfsqv7.",
  ["a".repeat(72)]: "$2a$04$0at8ymqOr2hEPYkplOnaZ.K3IdH7FcmCx2pcOTy3pjEB4hObKkVha",
};

test("bcrypt in a worker matches the runtime's bcrypt", async () => {
  for (const [password, hash] of Object.entries(hashes))
    for (const guess of [password, password.slice(1)]) {
      const verdicts = [await compareInWorker(guess, hash), await isPassword(guess, Buffer.from(hash))];
      expect(verdicts).toEqual([guess === password, guess === password]);
    }
});
