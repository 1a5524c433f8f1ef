/** The CLI with a clock that advances only in the pauses between polls, so that no request times out. */
import { main } from "../../../cli/main.ts";
import { bunRuntime } from "../../../src/runtime/bun.ts";

let now = 0;
performance.now = () => now;
// Pauses are shorter than 500 ms, unlike the command's time limit. Request timeouts use node:timers and this clock.
const skip = (callback: () => void, ms: number) => setImmediate(() => ms < 500 && ((now += ms), callback()));
Object.assign(globalThis, { setTimeout: skip });

await main(bunRuntime);
