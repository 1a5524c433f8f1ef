/** The parts of the simulation of whole nodes that need no seed. */
import { expect, test } from "bun:test";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { markNames } from "../../src/lib/simulation.ts";
import { libraryClasses } from "../../src/sim/whole/library_classes.ts";
import { execFileSync } from "../helpers/child_process.ts";
import { onBun } from "../helpers/runtime.ts";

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

test.skipIf(!onBun)("a call that a failed run has abandoned does not end the process", () => {
  const script = `
    import { disposeClients } from "./src/sim/whole/world/virtual_time.ts";
    const disposals = new Set([() => void Promise.reject(new Error("the client was closed"))]);
    await disposeClients({ sockets: { disposals }, failure: { error: new Error("a violation") } });
    console.log("reported");`;
  const cwd = join(import.meta.dirname, "../..");
  expect(execFileSync(process.execPath, ["-e", script], { cwd, encoding: "utf8" })).toBe("reported\n");
});
