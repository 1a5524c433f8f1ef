/**
 * A rate limiter that all instances of a service share: a fixed number of calls per time window, counted by
 * compare-and-set. The counter has a lease, so it expires at the end of the window.
 *
 *     rate_limiter.ts ada 3 10000 5      # user, limit, milliseconds, how many calls to try
 */
import { connectFromEnv } from "proa";

const client = connectFromEnv();
const [user = "ada", limit = "3", windowMs = "10000", tries = "5"] = process.argv.slice(2);

for (let call = 1; call <= Number(tries); call++) {
  const isAllowed = await allow(user, { limit: Number(limit), windowMs: Number(windowMs) });
  console.log(`call ${call}: ${isAllowed ? "allowed" : "refused"}`);
}
client.close();

async function allow(
  name: string,
  { limit, windowMs }: { readonly limit: number; readonly windowMs: number },
): Promise<boolean> {
  const key = `limits/${name}`;
  for (;;) {
    const found = await client.get(key);
    const count = Number(found?.text ?? 0);
    if (count >= limit) return false;
    const written =
      found === null
        ? await client.put(key, "1", { ifAbsent: true, ttlMs: windowMs })
        : await client.txn({
            // Reuse the lease, so that the window is not extended.
            if: [{ key, modRevision: found.modRevision }],
            then: [{ put: key, value: `${count + 1}`, lease: found.lease }],
          });
    if ("ok" in written ? written.ok : written.succeeded) return true; // else another instance was faster
  }
}
