/**
 * Compiles the fuzzers that call parsers directly. `bun test` does not accept the executable's `--aot-harden`.
 * test/long/fuzz/parsers_test.ts fuzzes the executable itself.
 */
import { expect, test } from "bun:test";
import { join } from "node:path";
import process from "node:process";
import { repeatCommand } from "../../helpers/repeat_command.ts";
import { run } from "../../helpers/run.ts";
import { firstSeed } from "../../helpers/seeds.ts";

const files = [
  "test/long/fuzz/http2_test.ts",
  "test/net/http2/hpack_test.ts",
  "test/transport/datagram_test.ts",
  "test/transport/hostile_datagrams_test.ts",
  "test/wire/",
];

test(`the fuzzers of peer frames, datagrams, commands and HTTP/2 pass as machine code (${repeatCommand({ FUZZ_SEED: firstSeed })})`, async () => {
  const args = ["test", "--aot", "--only-failures", "--timeout=600000"];
  const { status, stderr } = await run(process.execPath, [...args, ...files.map((file) => `./${file}`)], {
    cwd: join(import.meta.dirname, "../../.."),
    env: { FUZZ_SEED: `${firstSeed}`, FUZZ_FRAMES: process.env["FUZZ_FRAMES"] },
  });
  expect(status, stderr.slice(-10_000)).toBe(0);
  expect(stderr).not.toContain("ran from source");
});
