/** No error or note of an import quotes a value or the password of a URL, however the input is corrupted. */
import { expect, test } from "bun:test";
import type { ImportFormat } from "../../cli/import/formats.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { repeatCommand } from "../helpers/repeat_command.ts";
import { firstSeed } from "../helpers/seeds.ts";
import { messagesOf } from "./imported.ts";
import { commandsWith } from "./in_process.ts";

const marker = "Zq7Plum";
const url = `postgres://ada:${marker}@db:5432/shop`;

/** Each `§` is a value. */
const templates: readonly (readonly [ImportFormat, string])[] = [
  ["env", "A=§\nexport B=\"§\"\nc='§'\n"],
  ["yaml", "a: §\nb:\n  - \"§\"\nc: '§'\nd: |\n  §\n"],
  ["yaml", "%§\n---\na: 1\n"],
  ["toml", "a = \"§\"\n[b]\nc = ['§']\nd = §\n"],
  ["ini", '[a]\nb = §\nc = "§"\n'],
  ["properties", "a=§\n§\n#---\n§\n"],
  ["json", '{"a": "§",\n"b": [§]}'],
  ["json", '{"apiVersion":"v1","kind":"§"}'],
  ["json", '{"code":1,"error":"§","message":"§"}'],
  ["proa", '{"key":"a","value":"§"}\n{"key":"b","value":"1","ttl":"§"}\n'],
  ["proa", '{"op":"§","key":"a","value":"1"}'],
  ["consul", '[{"key":"a","flags":0,"value":"§"}]'],
  ["csv", 'key,value,if_rev\na,§\nb,"§",§\n'],
  ["csv", "a,§\nb,§\n"],
  ["csv", "key,§\nb,§\n"],
  ["tsv", "key\tvalue\na\t§\t§\n"],
];

const damage = [...Array.from("\"'`\\,;:=#*&!|>%@[]{}\t “"), "", "", "k:\\", "\\u", "\\x", "!!", "$'", ": ", " #"];

const seeds = Number(process.env["PROA_FORMAT_SEEDS"] ?? 40);
const repeat = repeatCommand({ FUZZ_SEED: firstSeed, PROA_FORMAT_SEEDS: seeds });

async function leaksOf(content: string, format: ImportFormat): Promise<readonly string[]> {
  const messages = [...(await messagesOf(content, format)), ...(await messagesOf(content))];
  return messages.filter((message) => /zq7|plum/i.test(message));
}

test(`no message quotes a corrupted value (${repeat})`, async () => {
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    const random = seededRandom(seed);
    const noise = (): string => (random.next() < 0.5 ? "" : (damage[random.integer(0, damage.length - 1)] ?? ""));
    for (const [format, template] of templates) {
      const whole = template.replaceAll("§", () => noise() + noise() + (random.next() < 0.5 ? marker : url) + noise());
      const content = random.next() < 0.2 ? whole.slice(0, random.integer(1, whole.length)) : whole;
      expect([seed, content, await leaksOf(content, format)]).toEqual([seed, content, []]);
    }
  }
});

test("no message quotes the password of a URL that stands in the place of a name", async () => {
  for (const [format, template] of [
    ["csv", "key,§\na,1"],
    ["csv", "key,value,§\na,1,2"],
    ["csv", "key,value,if_§\na,1,2"],
    ["proa", '{"key":"a","value":"b","§":1}'],
    ["consul", '{"key":"a","flags":0,"§":1}'],
    ["json", '{"§":1,"§":2}'],
    ["json", '{"§":null}'],
    ["yaml", "§: 1\n§: 2"],
    ["yaml", "§:\n"],
    ["yaml", '"§": "\\ud800"'],
    ["yaml", "kind: A\nmetadata: {name: '§'}\n---\nb: 1"],
    ["toml", '"§/a" = 1\n["§"]\na = 2'],
  ] as const)
    expect([template, await leaksOf(template.replaceAll("§", url), format)]).toEqual([template, []]);
});

test("the errors of put, batch and txn quote no value", async () => {
  const proa = commandsWith({ env: { PROA_ENDPOINTS: "127.0.0.1:1" } });
  const values = ["'it's-SECRET'", '"SECRET', '"a" SECRET', "C:\\SECRET\\new"];
  const outputs = [
    await proa("proa kv put a correct SECRET"),
    await proa("proa kv txn", 'value("a") = "SECRET"\n'),
    await proa("proa kv txn", "PASSWORD=SECRET\n"),
    await proa(
      "proa kv batch",
      ["PASSWORD=SECRET", "put\ta\tb\tSECRET", ...values.map((value) => `put a ${value}`)].join("\n"),
    ),
  ];
  for (const value of values) outputs.push(await proa("proa kv txn", `then put a ${value}\n`));
  for (const output of outputs) expect(output).toEndWith("exit 2");
  expect(outputs.filter((output) => output.includes("SECRET"))).toEqual([]);
});
