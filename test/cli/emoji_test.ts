/** A diff shows an emoji that consists of several characters, and escapes every other joiner. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../cluster/single_node.ts";
import { proa } from "./in_process.ts";

test("kv diff keeps the joiner only inside an emoji of a value", () =>
  withSingleNode(async ({ url }) => {
    const env = { PROA_ENDPOINTS: url };
    const emoji = "👩🏽\u200d💻 👨\u200d👩\u200d👧\u200d👦 🏳\ufe0f\u200d🌈";
    await proa(["put", "👩\u200d💻", `${emoji}\u200d a\u200db 😀\u200d😀 \u200b`], { env });
    const { stdout } = await proa(["kv", "diff", "--prefix", "", "--rev", "1"], { env });
    const joiner = String.raw`\xe2\x80\x8d`;
    expect(String(stdout).split("\n").slice(0, 2)).toEqual([
      `+ 👩${joiner}💻`,
      `    +${emoji}${joiner} a${joiner}b 😀${joiner}😀 \\xe2\\x80\\x8b`,
    ]);
  }));
