/**
 * Runs `SCENARIO` and prints the timers that it leaves. It needs its own process, because the timers of other
 * tests would be counted. The process must also exit on its own.
 */
import process from "node:process";
import { connect } from "../../src/mod.ts";
import { freePort } from "./free_port.ts";

async function closeClient(): Promise<void> {
  const client = connect({ endpoints: [`127.0.0.1:${await freePort()}`], timeoutMs: 600_000 });
  const calls = [
    client.put("a", "1"),
    client.incr("n"),
    client.lock("l", { timeoutMs: 600_000 }),
    client.watch({}, { from: 2 }).next(),
    client.admin.members(),
  ].map((call) => call.catch(() => undefined));
  await client.get("a", { timeoutMs: 300 }).catch(() => undefined);
  client.close();
  await Promise.all(calls);
}

async function stopReplicas(): Promise<void> {
  const { patient, withReplicas } = await import("../raft_app/replicas.ts"); // only this case loads a node
  await withReplicas(3, async (start) => {
    const replicas = await Promise.all([start(1), start(2)]);
    await replicas[0].propose("a", patient);
  });
}

const original = { setTimeout, clearTimeout, setInterval, clearInterval };
/** Where each pending timer was set. */
const pending = new Map<unknown, string>();
const set = (name: "setTimeout" | "setInterval") => (callback: () => void, ms?: number) => {
  const timer: unknown = original[name](() => {
    if (name === "setTimeout") pending.delete(timer);
    callback();
  }, ms);
  pending.set(timer, String(new Error(`${ms} ms`).stack));
  return timer;
};
const clear = (timer: never): void => {
  pending.delete(timer);
  original.clearTimeout(timer);
};
Object.assign(globalThis, {
  setTimeout: set("setTimeout"),
  setInterval: set("setInterval"),
  clearTimeout: clear,
  clearInterval: clear,
});

await (process.env.SCENARIO === "client" ? closeClient() : stopReplicas());
await new Promise((resolve) => setImmediate(resolve));
process.stdout.write(`${pending.size} timers\n${[...pending.values()].join("\n")}`);
