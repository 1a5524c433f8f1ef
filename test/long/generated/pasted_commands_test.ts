/** Real shells split the commands that proa prints for generated keys and names, and each command must have its effect. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { connect } from "../../../src/connect.ts";
import { percentEncode, utf8Text } from "../../../src/lib/text/key_text.ts";
import { quoteLine } from "../../../src/lib/text/shell_quote.ts";
import { revisionCommand } from "../../../src/ui/page/keys/key_commands.ts";
import { proa } from "../../cli/in_process.ts";
import { withSingleNode } from "../../cluster/single_node.ts";
import { proaBinary } from "../../helpers/binary.ts";
import { run } from "../../helpers/run.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { leftOut, missing } from "../../helpers/tools.ts";
import { checkGenerated, generatedTimeoutMs } from "./check_generated.ts";
import { hintText } from "../../../src/lib/errors.ts";

const shells = [["sh"], ["bash"], ["zsh", "-f"], ["fish", "--no-config"], ["ksh"], ["busybox", "sh"]];
const reason = missing([...shells.map(([program]) => program), "script"]);
const shellTest = (title: string, body: () => Promise<unknown>) =>
  test.skipIf(reason !== null)(`${title}${leftOut(reason)}`, body, generatedTimeoutMs);

const piece = fc.oneof(
  fc.constantFrom("-", "--", "-q", "--json", "=ls", "%self", "%41", ".", "..", "\\\\", "\\n", "$HOME", "{a,b}"),
  fc.constantFrom(..."'\"\\ /*?~#!&;|()`@é日\n\r\t\u001b\u0085\u00a0\u200b\u202e\u2028\uf600\ufeff\ufffd"),
  fc.constantFrom(
    "session:ada@10.0.0.7:22/",
    "https://ada:pw@host/",
    `proa1-${"ab".repeat(16)}`,
    "eyJhbGciOiJIUzI1NiJ9.eyJ1IjoiYSJ9.apXA",
    "AGE-SECRET-KEY-1QQQQQQQQQ",
    "-----BEGIN PRIVATE KEY----- MC4CAQAw",
    '{"token":"a"}',
  ),
);
const texts = fc.array(piece, { minLength: 1, maxLength: 3 }).map((pieces) => pieces.join(""));
const keys = fc
  .oneof({ arbitrary: texts, weight: 4 }, fc.uint8Array({ minLength: 1, maxLength: 6 }))
  .map((drawn) => Buffer.from(drawn));

/** The arguments that `line` passes to proa, on which all shells must agree. */
async function argumentsOf(line: string): Promise<string[]> {
  expect(line).toMatch(/^proa [^\p{C}\p{Zl}\p{Zp}]+$/u);
  const outputs: Record<string, string> = {};
  await inTempDirectory(async (cwd) => {
    writeFileSync(join(cwd, "line"), `printf '%s\\000' ${line}\n`);
    for (const [program, ...flags] of shells)
      outputs[program] = (await run(program, [...flags, "./line"], { cwd, env: { HOME: cwd } })).stdout;
  });
  expect(outputs, line).toEqual(Object.fromEntries(shells.map(([program]) => [program, outputs["sh"]])));
  return outputs["sh"].split("\0").slice(1, -1);
}

/** Runs the command that ends `output`, without the variables of the command that has printed it. */
async function paste(output: string, stdin = ""): Promise<string> {
  const args = await argumentsOf(output.slice(output.lastIndexOf("proa ")).trimEnd());
  expect(args).toContain("--endpoints");
  const { status, stdout, stderr } = await proa(args, { stdin, env: { PROA_TIMEOUT: "30s" } });
  expect(status, output + stderr).toBe(0);
  return stdout;
}

shellTest("every shell reads a quoted word as it was", () =>
  checkGenerated({
    cases: fc.array(
      texts.filter((text) => !text.endsWith("\n")),
      { minLength: 100, maxLength: 100 },
    ),
    runs: 3,
    check: async (words) => expect(await argumentsOf(quoteLine(["proa", ...words]))).toEqual(words),
  }),
);

shellTest("the printed commands for a key of any bytes act on that key, in its space", () =>
  withSingleNode(async ({ endpoint }) => {
    const env = { PROA_SPACE: "team", PROA_TIMEOUT: "30s" };
    await proa(["space", "create", "team", "-e", endpoint], { env });
    await using client = connect({ endpoints: [endpoint], space: "team", timeoutMs: 30_000 });
    const check = async (stem: Buffer): Promise<void> => {
      const text = ["\0", "\r", "\ufffd"].some((part) => stem.includes(part)) ? null : utf8Text(stem);
      const [typed, encoding] = text === null ? [percentEncode(stem), "percent"] : [text, "text"];
      const kv = async (verb: string, ...args: string[]): Promise<string> => {
        const { stdout, stderr } = await proa(["kv", verb, "-e", endpoint, "--key-encoding", encoding, ...args], {
          env,
        });
        return stdout + stderr;
      };
      const all = ["/a", "/b", "0"].map((suffix) => Buffer.concat([stem, Buffer.from(suffix)]));
      const stored = async () => (await client.range({ prefix: "" })).items.map((item) => item.text).join("");
      await kv("del", "--prefix=", "--allow-empty-prefix");
      for (const [at, key] of all.entries()) await client.put(key, "abc"[at]);

      expect(await paste(await kv("ls", `--prefix=${typed}/`, "--values", "--limit=1"))).toMatch(/^[^\n]+\tb\n$/);
      await paste(await kv("del", "--", `${typed}/`));
      expect(await stored()).toBe("c");
      await paste((await kv("history", `--prefix=${typed}/`)).split("\n")[0]);
      expect(await stored()).toBe("abc");
      expect((await paste(await kv("incr", "--", `${typed}/a`))).trimEnd()).toBe("a");
      await client.put(all[0], "0");
      expect(await stored()).toBe("0bc");
      const scope = { space: "team", key: null, prefix: stem.toString("latin1") };
      await paste(`${hintText(revisionCommand("revert", scope, await client.revision()))} --endpoints ${endpoint}`);
      expect(await stored()).toBe("abc");
      await paste(await kv("put", "--ttl=1h", "--", `${typed}/b`, "\ufffd"), "x");
      expect([await stored(), (await client.get(all[1]))?.lease > 0]).toEqual(["axc", true]);
    };
    await check(Buffer.from("\r"));
    await checkGenerated({ cases: keys, runs: 8, check });
  }),
);

shellTest("a user or role of any valid name works in hints, and can be removed", () =>
  withSingleNode({ hasFastPasswords: true }, async ({ endpoint }) => {
    const command = (...args: string[]) => proa(["-e", endpoint, "--timeout=30s", ...args], { stdin: "pw\n" });
    const check = async (name: string): Promise<void> => {
      for (const kind of ["user", "role"]) {
        expect((await command(kind, "add", "--", name)).status).toBe(0);
        await paste((await command(kind, "add", "--", name)).stderr, "pw\n");
        expect(JSON.parse((await command(kind, "rm", "--json", "--", name)).stdout)).toEqual({ deleted: name });
      }
    };
    for (const name of [".", "..", "-q"]) await check(name);
    await checkGenerated({ cases: texts.filter((name) => !/[\p{Cc}:,]|^\s|\s$/u.test(name)), runs: 5, check });
  }),
);

shellTest("the undo that the executable prints at a terminal restores a prefix that looks like an address", () =>
  withSingleNode(async ({ endpoint }) => {
    const prefix = "session:ada@10.0.0.7:22/";
    await using client = connect({ endpoints: [endpoint], timeoutMs: 30_000 });
    await client.put(`${prefix}a`, "1");
    const line = quoteLine([proaBinary(), "kv", "del", "--prefix", prefix, "-e", endpoint, "--timeout=30s"]);
    expect(await paste((await run("script", ["-qec", line, "/dev/null"])).stdout)).toStartWith("restored 1 keys");
  }),
);
