/** The words after a program without `--`. test/long/generated tries many more lines. */
import { expect, test } from "bun:test";
import { commandsWith } from "../cli/in_process.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { PATH } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";

const bash = (endpoint: string, line: string) => run("bash", ["-c", line], { env: { PATH, PROA_ENDPOINTS: endpoint } });
/** Runs a line that starts no program. */
const refusalOf = commandsWith({});

test("a program gets every word after its name, including a later --", () =>
  withSingleNode(async ({ endpoint }) => {
    for (const start of ["lock a", "run --register a", "lock -- -a"])
      expect((await bash(endpoint, `proa ${start} printf %s, -x --force -- main`)).stdout).toBe("-x,--force,--,main,");
  }));

test("an option of proa after the program is refused", async () => {
  for (const words of ["--timeout 30s", "--space=a", "-n 4", "-qn4", "--help", "-- --no-wait"])
    expect(await refusalOf(`proa lock a job ${words}`)).toMatch(
      /option of proa.*NAME \[OPTIONS\] -- PROGRAM.*exit 2$/s,
    );
  expect(await refusalOf("proa run --prefix a/ job --restart")).toMatch(/--restart follows the program.*exit 2$/s);
});

test("a line from which an unset variable has removed a word is refused", async () => {
  expect(await refusalOf("proa lock -- nice job")).toMatch(/NAME is missing before --.*exit 2$/s);
  expect(await refusalOf("proa run --register a --value -- nice job")).toMatch(/--value needs a value.*exit 2$/s);
});

test("the -n of flock gets a hint", async () => {
  expect(await refusalOf("proa lock -n job -- true")).toContain("--no-wait");
});

test("a refusal repeats no password", async () => {
  for (const words of ["--user ada:hunter2 true --user=bob:hunter2", "sshpass -p hunter2 ssh -v", "job -ehunter2"])
    expect(await refusalOf(`proa lock a ${words}`)).toMatch(/^(?!.*hunter2).*exit 2$/s);
});

test("proa shell rejects a program with invalid UTF-8", () =>
  withSingleNode(async ({ endpoint }) => {
    expect((await bash(endpoint, `echo lock a -- printf %s $'\\xe9' | proa shell`)).stdout).toBe("");
  }));
