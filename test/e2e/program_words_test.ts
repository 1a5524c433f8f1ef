/** The hints about the words after a program. test/long/generated checks which words reach the program. */
import { expect, test } from "bun:test";
import type { ProcessCluster } from "../cluster/process_cluster.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";

const onCluster = shareCluster(1);
const show = "printf %s,";
const hex = "| od -An -tx1 | tr -d ' \\n'";

function bash({ endpoints }: ProcessCluster, line: string) {
  const env = { PROA_ENDPOINTS: endpoints };
  return run("bash", ["-c", `proa() { '${proaBinary()}' "$@"; }; ${line}`], { env });
}

/** The commands in the hint for a line that must be refused. */
async function spellingsOf(cluster: ProcessCluster, line: string): Promise<string[]> {
  const { status, stdout, stderr } = await bash(cluster, line);
  expect({ line, status, stdout }).toEqual({ line, status: 2, stdout: "" });
  return [...stderr.matchAll(/: (proa [^;\n]* -- [^;\n]*)/g)].map(([, command = ""]) => command);
}

test(
  "a short option after the program is refused, and each suggested spelling works",
  onCluster(async (cluster) => {
    for (const [line, ...outputs] of [
      [`proa lock a ${show} -n 4 'b c'`, "-n,4,b c,", "b c,"],
      [`proa -q lock -qn 2 a --ttl=9s ${show} -qn4 -x`, "-qn4,-x,", "-x,"],
      [`proa run --prefix a/ ${show} -v --restart -- -q`, "-v,--restart,--,-q,", "-q,"],
      [`proa lock a ${show} -name $'b\\n\\'c'`, "-name,b\n'c,"],
      [`proa lock a --no-wait ${show} -E 3 b`, "-E,3,b,", "b,"],
      [`proa lock a ${show} -e`, "-e,"],
      [`echo lock a ${show} -q b | proa shell`, "-q,b,", "b,"],
    ] as const) {
      const printed = [];
      for (const spelling of await spellingsOf(cluster, line)) printed.push((await bash(cluster, spelling)).stdout);
      expect([line, ...printed]).toEqual([line, ...outputs]);
    }
    for (const flag of ["-h", "-V"])
      expect(await spellingsOf(cluster, `proa lock a df ${flag}`)).toEqual([
        `proa lock a -- df ${flag}`,
        `proa lock a ${flag} -- df`,
      ]);
  }),
);

test(
  "--help after the program is read by proa, with a warning",
  onCluster(async (cluster) => {
    const { status, stdout, stderr } = await bash(cluster, `proa lock a ${show} --help`);
    expect([status, stdout]).toEqual([0, expect.stringContaining("Usage")]);
    expect(stderr).toContain("the program does not get --help,");
  }),
);

test(
  "a refusal repeats no password or token",
  onCluster(async (cluster) => {
    for (const words of [
      "--user ada:hunter2 true -v --user=bob:hunter2",
      "true -v -u ada:hunter2 --token hunter2 DB_PASSWORD=hunter2 'Authorization: Bearer hunter2' db://a:hunter2@b",
      "true --password=hunter2",
      "mysql -phunter2",
      "job -Z hunter2",
      "sshpass -p hunter2 ssh -v",
      "redis-cli -h db -a hunter2",
    ]) {
      const { stderr } = await bash(cluster, `proa lock a ${words}`);
      expect(stderr).toContain(" -- ");
      expect(stderr).not.toContain("hunter2");
    }
  }),
);

test(
  "a suggested spelling keeps invalid UTF-8, and proa shell rejects it",
  onCluster(async (cluster) => {
    const [spelling] = await spellingsOf(cluster, `proa lock a ${show} $'\\xe9' -q`);
    expect((await bash(cluster, `${spelling} ${hex}`)).stdout).toBe("e92c2d712c");
    expect((await bash(cluster, `echo lock a -- ${show} $'\\xe9' | proa shell`)).stdout).toBe("");
  }),
);
