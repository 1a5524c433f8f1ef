/** Every route is covered end to end by a transcript. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { stepsOf } from "../e2e/transcript.ts";
import { routesWith } from "../../src/protocols/rest/routes.ts";

const folder = join(dirname(dirname(fileURLToPath(import.meta.url))), "e2e");

/** The commands of a transcript, all in one text. */
const commandsIn = (name: string): string =>
  stepsOf(readFileSync(join(folder, name), "utf8"))
    .map(({ command }) => command)
    .join("\n");

test("every method of every route is covered by test/e2e/routes.txt", () => {
  const lines = commandsIn("routes.txt").split(/\n|; | \| /);
  const served = routesWith().flatMap(({ path, methods }) => Object.keys(methods).map((method) => ({ path, method })));
  const missing = served.filter(({ path, method }) => !lines.some((line) => asks(line, method, path)));
  expect(
    missing.map(
      ({ path, method }) => `${method} ${path} is not walked: add lines to test/e2e/routes.txt with what it answers`,
    ),
  ).toEqual([]);
});

/** Whether a command of the shell sends such a request by curl. */
function asks(line: string, method: string, path: string): boolean {
  const [, target = ""] = /"\$URL(\/[^"?]*)/.exec(line) ?? [];
  const pattern = path.split(/\{[^}]*\}/).map((part) => part.replaceAll(".", "\\."));
  const isThere = new RegExp(`^${pattern.join("[^?]+")}$`).test(target);
  const typed = / -X ([A-Z]+)( |$)/.exec(line)?.[1];
  return isThere && (typed ?? (/ -d | --data/.test(line) ? "POST" : "GET")) === method;
}
