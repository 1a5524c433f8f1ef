/** The comparison of declarations, which package_test.ts applies to the previous release. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { breakingChanges, programOf } from "./api_changes.ts";
import { root } from "./project.ts";

test("the comparison of declarations reports breaking changes and accepts additions", () =>
  inTempDirectory((directory) => {
    const api = `
      export interface Options { limit?: number; mode?: "a" | "b"; keys?: readonly string[] }
      export interface Result { count?: number; undo(): { done: true }; retry: (delayMs: number) => void }
      export type Event = { kind: "put" } | { kind: "delete" };
      export declare class Failure { exit: number }
      export declare class Client {
        private secret;
        /** @internal */ hidden(): void;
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
      ["/** @internal */ hidden(): void;", "", null],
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
