/** The quick start of the installation page. Wine has neither PowerShell nor curl, so only the commands of proa run in it. */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withWindows } from "./windows_machine.ts";

/** The lines of the code blocks in the section of a page. */
function linesOf(page: string, heading: string): readonly string[] {
  const sections = readFileSync(join(import.meta.dir, "../..", page), "utf8").split(/^## /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? "";
  return [...section.matchAll(/^```(?:sh|powershell)\n([^]*?)\n```$/gm)].flatMap(([, block = ""]) => block.split("\n"));
}

const lines = linesOf("docs/start/installing.md", "Quick start on Windows");
const commandsIn = (all: readonly string[]): readonly string[] =>
  all.flatMap((line) => /^(?:proa|curl|echo)\b[^|]*/.exec(line)?.[0].trim().replace("curl.exe", "curl") ?? []);

test("the quick start on Windows has every command of the README's", () => {
  const start = ["proa demo up", "proa demo env --shell powershell"];
  expect(commandsIn(lines)).toEqual([...start, ...commandsIn(linesOf("README.md", "Quick start"))]);
});

test(
  "the quick start runs on Windows",
  () =>
    withWindows(async (machine) => {
      const { proa } = machine;
      const outputs = new Map<string, string>();
      for (const command of commandsIn(lines)) {
        const words = command.slice(command.indexOf(" ") + 1);
        if (command.startsWith("echo")) {
          // Windows PowerShell 5.1 writes UTF-16.
          const [, text, file] = /^'(.*)' > (\S+)$/.exec(words);
          writeFileSync(machine.onC(file), `\uFEFF${text}\r\n`, "utf16le");
          continue;
        }
        if (command.startsWith("curl")) {
          // The demo of a test has other ports.
          const { host } = new URL(outputs.get("proa ui") ?? "");
          outputs.set("curl", await (await fetch(words.replace("-i ", "").replace("127.0.0.1:5001", host))).text());
          continue;
        }
        const { status, stdout, stderr } = await proa.run(command === "proa ui" ? "ui --print" : words);
        expect(status, `${command}: ${stderr}`).toBe(0);
        outputs.set(command, stdout.trim());
      }
      expect(Object.fromEntries(outputs)).toMatchObject({
        "proa kv get --prefix app/": expect.stringMatching(/^app\/db\/host\sdb1\b/),
        "proa kv get greeting": "hello",
        "proa lock nightly -- echo one at a time": "one at a time",
        curl: "hello",
      });
    }),
  1_200_000,
);
