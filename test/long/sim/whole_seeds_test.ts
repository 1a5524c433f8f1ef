/** Runs of whole nodes. `npm run nightly` runs new seeds. */
import { expect, test } from "bun:test";
import { readFileSync, readdirSync } from "node:fs";
import { simulatorEnvironment } from "../../../scripts/simulator_environment.ts";
import { markNames } from "../../../src/lib/simulation.ts";
import { libraryClasses } from "../../../src/sim/whole/library_methods.ts";
import { proaCommand } from "../../cli/proa.ts";
import { nightlyTest } from "../../helpers/all_setups.ts";
import { run } from "../../helpers/run.ts";
import { keyRoutes } from "../../../src/api/key_routes.ts";

/**
 * 50 seeds need about two minutes of CPU time, which a busy machine spreads over more than the runner's limit. A simulation
 * that hangs keeps its CPU busy, so a limit on CPU time ends it.
 */
const withCpuLimit = ["-c", 'ulimit -t 600 && exec "$@"', "sh"];

/** Runs the first `count` seeds, which must pass, and returns what they have not reached. */
async function survive(count: number): Promise<string[]> {
  const args = [...withCpuLimit, ...proaCommand, "sim", "--whole", "--seeds", `1..${count}`, "--json"];
  const { status, stdout } = await run("sh", args, { env: simulatorEnvironment });
  expect(status, "the simulation was killed at its limit of CPU time").not.toBe(null);
  const { seeds, failures, unreached } = JSON.parse(stdout);
  expect({ seeds, failures }).toEqual({ seeds: count, failures: [] });
  return unreached;
}

test(
  "whole nodes survive 8 seeds, and the run names what it cannot reach",
  async () => expect(await survive(8)).toContain("etcd Maintenance/Downgrade (not simulated: it always fails)"),
  Infinity,
);

nightlyTest(
  "whole nodes survive 50 seeds, which use every route for keys and every method of the library",
  async () => {
    const unreached = await survive(50);
    expect(unreached.filter((name) => name in keyRoutes || name.startsWith("library "))).toEqual([]);
    for (const kind of ["put", "evict"]) expect(unreached).not.toContain(`log command ${kind}`);
  },
  Infinity,
);

test("the simulator observes every class that the library exports", () => {
  const exported = new Set(
    readFileSync("src/connect.ts", "utf8")
      .match(/^export (type )?\{[^}]+/gm)
      .join()
      .match(/\w+/g),
  );
  const files = readdirSync("src/client", { recursive: true }).filter((name) => name.endsWith(".ts"));
  const classes = files.flatMap(
    (name) => readFileSync(`src/client/${name}`, "utf8").match(/(?<=^export class )\w+/gm) ?? [],
  );
  const handles = classes.filter((name) => exported.has(name) && !name.endsWith("Error"));
  expect(Object.keys(libraryClasses).sort()).toEqual(handles.sort());
});

test("each mark stands in one place", () => {
  const files = readdirSync("src", { recursive: true }).filter((name) => name.endsWith(".ts"));
  const used = files.flatMap((name) => readFileSync(`src/${name}`, "utf8").match(/(?<=\bmark\(")[^"]+/g) ?? []);
  expect(used.sort()).toEqual([...markNames].sort());
});
