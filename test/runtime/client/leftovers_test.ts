/** What thousands of sessions, watches and calls leave behind in a client that stays open, on every runtime. */
import { expect, test } from "bun:test";
import { getEventListeners } from "node:events";
import process from "node:process";
import { withSingleNode } from "../../cluster/single_node.ts";
import { until } from "../../helpers/until.ts";

const ttlMs = 600_000;

function times<T>(count: number, call: (at: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, at) => call(at)));
}

test("concurrent sessions, watches and calls raise no warning, and leave no listener, session or poll", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const warnings: string[] = [];
    const onWarning = ({ name }: Error): number => warnings.push(name);
    process.on("warning", onWarning);
    const { signal } = new AbortController();
    const watchers = async (): Promise<number> => {
      const metrics = await (await fetch(`http://${endpoint}/metrics`)).text();
      return Number(/^proa_watchers\S* (\d+)/m.exec(metrics)?.[1]);
    };
    const from = (await client.revision()) + 1;
    const watches = times(1000, () => client.watch({ key: "k" }, { from, signal }).next());
    const locks = await times(1000, (at) => client.lock(`l${at}`, { ttlMs, signal }));
    const registrations = await times(100, (at) => client.register(`r${at}`, "v", { ttlMs, signal }));
    const leases = await times(100, async () =>
      client.lease.keepAlive((await client.lease.grant({ ttlMs })).id, { signal }),
    );
    await until(async () => (await watchers()) === 1101); // the equal watches share one poll
    const waiter = client.lock("l0", { ttlMs, signal });
    await until(async () => (await watchers()) === 1102); // a waiter's poll, which quick turns may never need
    await locks[0].release();
    await (await waiter).release();
    await Promise.all([
      times(30, (at) => client.incr(`n${at % 3}`, 1, { signal })),
      times(30, () => client.admin.status({ signal })),
      times(30, () => client.waitFor({ key: "n0" }, { signal })),
      times(30, async () => (await client.lock("contended", { ttlMs, signal })).release()),
      client.put("k", "v"),
      watches,
    ]);
    await Promise.all([...locks, ...registrations].map((held) => held.release()));
    await Promise.all(leases.map((kept) => kept.revoke()));
    await until(async () => (await watchers()) === 0);
    process.off("warning", onWarning);
    const signals = [signal, client["closing"].signal, client["sessions"].closing];
    expect(signals.map((each) => getEventListeners(each, "abort").length)).toEqual([0, 0, 0]);
    expect([client["sessions"].open.size, warnings]).toEqual([0, []]);
  }));
