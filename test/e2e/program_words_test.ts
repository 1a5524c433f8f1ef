/** The hints about the words after a program. test/long/generated checks which words reach the program. */
import { expect, test } from "bun:test";
import { splitLine } from "../../cli/input/shell_words.ts";
import { proa } from "../cli/in_process.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { PATH } from "../helpers/binary.ts";
import { type Finished, run } from "../helpers/run.ts";

const show = "printf %s,";

const bash = (endpoint: string, line: string) => run("bash", ["-c", line], { env: { PATH, PROA_ENDPOINTS: endpoint } });
/** Runs a line that starts no program. */
const parse = (line: string) => proa(splitLine(line, "bash").words);

/** The commands in the hint for a line that must be refused. */
function spellingsOf({ status, stdout, stderr }: Finished): string[] {
  expect({ status, stdout }, stderr).toEqual({ status: 2, stdout: "" });
  return [...stderr.matchAll(/: (proa [^;\n]* -- [^;\n]*)/g)].map(([, command = ""]) => command);
}

test("a short option after the program is refused, and each suggested spelling works", () =>
  withSingleNode(async ({ endpoint }) => {
    for (const [refused, ...outputs] of [
      [await parse(`lock a ${show} -n 4 'b c'`), "-n,4,b c,", "b c,"],
      [await parse(`-q lock -qn 2 a --ttl=9s ${show} -qn4 -x`), "-qn4,-x,", "-x,"],
      [await parse(`run --prefix a/ ${show} -v --restart -- -q`), "-v,--restart,--,-q,", "-q,"],
      [await parse(`lock a ${show} -name $'b\\n\\'c'`), "-name,b\n'c,"],
      [await parse(`lock a --no-wait ${show} -E 3 b`), "-E,3,b,", "b,"],
      [await parse(`lock a ${show} -e`), "-e,"],
      [await bash(endpoint, `echo lock a ${show} -q b | proa shell`), "-q,b,", "b,"],
    ] as const) {
      const printed = [];
      for (const spelling of spellingsOf(refused)) printed.push((await bash(endpoint, spelling)).stdout);
      expect(printed, refused.stderr).toEqual(outputs);
    }
    for (const flag of ["-h", "-V"])
      expect(spellingsOf(await parse(`lock a df ${flag}`))).toEqual([
        `proa lock a -- df ${flag}`,
        `proa lock a ${flag} -- df`,
      ]);
  }));

test("--help after the program is read by proa, with a warning", async () => {
  const { status, stdout, stderr } = await parse(`lock a ${show} --help`);
  expect([status, stdout]).toEqual([0, expect.stringContaining("Usage")]);
  expect(stderr).toContain("the program does not get --help,");
});

test("the -n of flock gets a hint", async () => {
  expect((await parse("lock -n job -- true")).stderr).toContain("--no-wait");
});

test("a refusal repeats no password or token", async () => {
  for (const words of [
    "--user ada:hunter2 true -v --user=bob:hunter2",
    "true -v -u ada:hunter2 --token hunter2 DB_PASSWORD=hunter2 'Authorization: Bearer hunter2' db://a:hunter2@b",
    "true --password=hunter2",
    "mysql -phunter2",
    "job -Z hunter2",
    "sshpass -p hunter2 ssh -v",
    "redis-cli -h db -a hunter2",
  ]) {
    const { stderr } = await parse(`lock a ${words}`);
    expect(stderr).toContain(" -- ");
    expect(stderr).not.toContain("hunter2");
  }
});

test("a suggested spelling keeps invalid UTF-8, and proa shell rejects it", () =>
  withSingleNode(async ({ endpoint }) => {
    const [spelling] = spellingsOf(await bash(endpoint, `proa lock a ${show} $'\\xe9' -q`));
    expect((await bash(endpoint, `${spelling} | od -An -tx1 | tr -d ' \\n'`)).stdout).toBe("e92c2d712c");
    expect((await bash(endpoint, `echo lock a -- ${show} $'\\xe9' | proa shell`)).stdout).toBe("");
  }));
