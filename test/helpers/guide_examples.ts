/** Runs the library examples of a guide against this clone, and compares their output with their comments. */
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { startNode } from "../../src/mod.ts";
import { freePort } from "./free_port.ts";
import { run } from "./run.ts";
import { runFile } from "./runtime.ts";
import { inTempDirectory } from "./temp_directory.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** Runs the examples in order, on a new node and on the runtime that runs the tests. */
export async function expectDocumentedOutput(examples: readonly string[]): Promise<void> {
  expect(examples.length).toBeGreaterThan(6);
  await inTempDirectory(async (directory) => {
    const ports = [await freePort(), await freePort(), await freePort(), await freePort()] as const;
    const servers = `1,127.0.0.1:${ports[0]},127.0.0.1:${ports[1]}`;
    const data = join(directory, "n0");
    await using node = await startNode({ id: 1, servers, data });
    const files = examples.map((code, at) => {
      const service = code.includes("startNode(") ? `127.0.0.1:${ports[2]}` : node.service; // one node of its own
      const source = code
        .replaceAll('"proa"', JSON.stringify(join(root, "src", "mod.ts")))
        .replaceAll('"zod"', JSON.stringify(join(root, "node_modules", "zod", "index.js")))
        .replaceAll("127.0.0.1:5001", service)
        .replaceAll("127.0.0.1:4001", `127.0.0.1:${ports[3]}`)
        .replaceAll("./n1", join(directory, "n1"));
      writeFileSync(join(directory, `example_${at}.ts`), source);
      return `await import("./example_${at}.ts");\n`;
    });
    const runner = join(directory, "runner.ts");
    writeFileSync(runner, files.join(""));
    const [program, ...before] = runFile;
    const config = before.length === 0 ? [] : ["--config", join(root, "deno.json")];
    const proxy = `http://127.0.0.1:${await freePort()}`; // nothing listens there, and no client asks it
    const env = { HTTP_PROXY: proxy, http_proxy: proxy, ALL_PROXY: proxy, all_proxy: proxy };
    const finished = await run(program, [...before, ...config, runner], { env, cwd: root });
    expect(finished).toEqual({ status: 0, stdout: examples.map(promised).join(""), stderr: "" });
  });
}

/** What an example prints, as the comments after `console.log(…);` and on lines of their own say. */
function promised(code: string): string {
  return code
    .split("\n")
    .flatMap((line) => /console\.log\(.*\); \/\/ (.*)$/.exec(line)?.[1] ?? /^\/\/ (.*)$/.exec(line)?.[1] ?? [])
    .map((line) => `${line}\n`)
    .join("");
}
