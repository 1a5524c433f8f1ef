/** Deno handles signals on another thread, so a process that raises one could exit before it arrives. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { join } from "node:path";
import { spawn } from "../helpers/child_process.ts";

const root = join(import.meta.dirname, "../..");
const script = `
import process from "node:process";
import { killedBy, portableLauncher } from "./src/runtime/launcher.ts";
process.on("SIGINT", () => undefined).on("exit", () => portableLauncher.endAs(killedBy(2)));
process.exit(130);`;

test("on Deno, a process that ends as a killed program always dies of the signal", async () => {
  const start = () => spawn(join(root, "node_modules/.bin/deno"), ["eval", script], { cwd: root, stdio: "ignore" });
  const endings = await Promise.all(Array.from({ length: 12 }, () => once(start(), "exit")));
  expect(new Set(endings.map(([code, signal]) => code ?? signal))).toEqual(new Set(["SIGINT"]));
});
