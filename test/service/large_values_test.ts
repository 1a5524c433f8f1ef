/** Puts above the default limit on values, on whole nodes in virtual time. */
import { expect, test } from "bun:test";
import { inVirtualTime } from "../cluster/virtual_cluster.ts";

test("every node accepts a large value over REST and /rpc, but only if the put says so", () =>
  inVirtualTime(async ({ leader, follower, newSession }) => {
    const session = newSession();
    const body = new Uint8Array(1_100_000);
    for (const host of [leader, follower])
      await session.http(host, { method: "PUT", path: "/v1/kv/a?large=true", body });
    const { library } = session;
    expect(await library.put("a", body).catch((error: unknown) => error)).toMatchObject({ code: "TOO_LARGE" });
    await Promise.all([library.put("b", "1"), library.put("a", body, { large: true }), library.put("b", "2")]);
    expect((await library.get("a"))?.version).toBe(3);
  }));
