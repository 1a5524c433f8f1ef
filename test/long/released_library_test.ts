/**
 * Programs written for a released library run with this one. package_test.ts compiles them, and examples_test.ts runs the
 * released programs of examples/ that use the client.
 */
import { describe, expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { extendedTest } from "../helpers/all_setups.ts";
import { freePorts } from "../helpers/free_port.ts";
import { expectDocumentedOutput } from "../helpers/guide_examples.ts";
import { allReleases, obstacleToReleasedBuilds, release020, releasedFiles } from "../helpers/released_build.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { breakingChanges, programOf } from "./api_changes.ts";
import { root } from "./project.ts";
import { guideExamples } from "./released_api.ts";

const obstacle = obstacleToReleasedBuilds();

describe.skipIf(obstacle !== null)(`the released libraries${leftOut(obstacle)}`, () => {
  // released_step_test.ts runs the guide of the newest release in every run.
  extendedTest("the examples in the released guides print their documented output", async () => {
    const guides = new Map(
      allReleases.map((release) => guideExamples(release).map(({ code }) => code)).map((all) => [all.join(), all]),
    );
    for (const examples of guides.values()) await expectDocumentedOutput(examples);
  });

  // raft_examples_test.ts runs the current examples in every run.
  for (const release of allReleases.slice(allReleases.indexOf(release020)))
    extendedTest(`the examples of proa/raft in ${release} run`, () =>
      inTempDirectory(async (cwd) => {
        const example = (name: string): string => join(releasedFiles(release), "examples", "raft", name);
        const [replicate, service, http] = await freePorts(3);
        const servers = `1,127.0.0.1:${replicate},127.0.0.1:${service}`;
        const simulated = await run(process.execPath, [example("ledger_simulation.ts")]);
        expect([simulated.stderr, JSON.parse(simulated.stdout).rejected > 0]).toEqual(["", true]);

        const stdin = "deposit alice 100\ntransfer alice bob 70\nbalance bob\n";
        const ledger = await run(process.execPath, [example("ledger_replica.ts"), "1", servers], { cwd, stdin });
        expect(ledger.stdout).toEndWith("\n70\n");

        const counter = spawn(process.execPath, [example("counter.ts"), "1", String(http), servers], {
          cwd,
          stdio: "ignore",
        });
        const exited = once(counter, "exit");
        try {
          const call = async (method: string): Promise<unknown> =>
            (await fetch(`http://127.0.0.1:${http}`, { method })).json();
          await until("the counter serves", async () => (await call("GET").catch(() => null)) === 0);
          expect(await call("POST")).toMatchObject({ status: "applied", result: 1 });
        } finally {
          counter.kill("SIGKILL");
          await exited;
        }
      }),
    );
});

test("the comparison of declarations reports breaking changes and accepts additions", () =>
  inTempDirectory((directory) => {
    const api = `
      export interface Options { limit?: number; mode?: "a" | "b"; keys?: readonly string[] }
      export interface Result { count?: number; undo(): { done: true }; retry: (delayMs: number) => void }
      export type Event = { kind: "put" } | { kind: "delete" };
      export declare class Failure { exit: number }
      export declare class Client {
        private secret;
        get(key: string | Uint8Array, options?: Options): Promise<{ text: string; code: "x" | "y" }>;
        close(): void;
      }
      export declare function connect(): Client;`;
    const cases = [
      ["export declare function connect(): Client;", "", "connect: was removed"],
      ["declare class Client", "declare class Other {} export interface Client //", "Client: is no longer a value"],
      ["close(): void;", "", "connect().close: was removed"],
      ["string | Uint8Array", "string", "connect().get(key): no longer includes Uint8Array<ArrayBufferLike>"],
      [", options?: Options", "", "connect().get(options): was removed"],
      ["close()", "close(force: boolean)", "connect().close(force): is now required"],
      ["limit?: number;", "", "Options.limit: was removed"],
      ["limit?: number;", "limit?: number; space: string;", "connect().get(options).space: is now required"],
      ['"a" | "b"', '"a"', 'connect().get(options).mode: no longer includes "b"'],
      ["readonly string[]", "string[]", "Options.keys: no longer includes readonly string[]"],
      ["text: string", "text: string | null", "connect().get()<0>.text: may now be null"],
      ["limit?: number;", 'limit?: import("./gone").Limit;', "Options.limit: has a type that cannot be resolved"],
      ["count?: number;", "count?: number; names: string[];", "Result.names: is now required"],
      ["count?: number;", "count: number;", "Result.count: is now required"],
      ["done: true", "done: true; steps: number", "Result.undo().steps: is now required"],
      ["delayMs: number", "delayMs: number | null", "Result.retry(delayMs): may now be null"],
      ['kind: "delete"', 'kind: "delete"; author: string', "Event.author: is now required"],
      ["exit: number", "exit: number; hint(): string", "Failure.hint: is now required"],
      ["count?: number;", "count?: number; names?: string[];", null],
      ["limit?: number;", "limit?: number | bigint; space?: string;", null],
      ['"x" | "y"', '"x" | "y" | "z"; more?: number', null],
      ['"x" | "y"', '"x" | "y"; more: number', "Client.get()<0>.more: is now required"],
      ["private secret;", "open(): void;", null],
    ] as const;
    const write = (name: string, text: string): string => {
      writeFileSync(join(directory, `${name}.d.ts`), text);
      return join(directory, `${name}.d.ts`);
    };
    const released = write("released", api);
    const changed = cases.map(([find, replacement], at) => write(String(at), api.replace(find, replacement)));
    const program = programOf(root, [released, ...changed], []);
    for (const [at, [, , expected]] of cases.entries()) {
      const changes = breakingChanges(program, { released, current: changed[at] ?? "" });
      if (expected === null) expect(changes).toEqual([]);
      else expect(changes).toContain(expected);
    }
  }));
