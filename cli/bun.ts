/** The entry point on Bun, and of the compiled executable. */
import { main } from "./main.ts";
import { bunRuntime } from "../src/runtime/bun.ts";

/** The executable starts with raised JIT thresholds (scripts/build.ts). Longer commands get the default ones. */
const shortCommandMs = 200;
setTimeout(() => Bun.unsafe.setJITPolicy(1), shortCommandMs).unref();

await main(bunRuntime);
