/** The examples for the library in docs/ do what their comments say, on the runtime that runs the tests. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expectDocumentedOutput } from "./helpers/guide_examples.ts";
import { startNode } from "../src/mod.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const guide = readFileSync(join(root, "docs", "guides", "library.md"), "utf8");
const examples = [...guide.matchAll(/^```js\n([^]*?)^```$/gm)].map(([, code = ""]) => code);

test("the examples in the guides print their documented output", () => expectDocumentedOutput(examples), 60_000);

test("the page of examples links to every file and folder directly in examples/", () => {
  const page = readFileSync(join(root, "docs", "guides", "examples.md"), "utf8");
  const paths = readdirSync(join(root, "examples"));
  expect(paths.length).toBeGreaterThan(5);
  expect(paths.filter((path) => !page.includes(`](../../examples/${path})`))).toEqual([]);
});

test("startNode reports invalid options before it starts anything", async () => {
  const servers = "1,127.0.0.1:1,127.0.0.1:2";
  const timings = { electionTimeoutMs: 60, heartbeatMs: 30 };
  for (const [options, message] of [
    [{ id: 2, servers }, "Cannot start node 2: the server list names 1"],
    [{ id: 1, servers: "nonsense" }, "Cannot read the server list"],
    [{ id: 1, servers, ...timings }, "Cannot start a node: the election timeout is less than three heartbeats"],
  ] as const) {
    const refused = await startNode({ data: "./never-made", ...options }).catch((error: unknown) => String(error));
    expect(refused).toContain(message);
  }
});
