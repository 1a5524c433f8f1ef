/** Which words of a command line reach the program of `lock`, `run` and `kv watch --exec`, and with which bytes. */
import { expect, test } from "bun:test";
import type { ProcessCluster } from "../cluster/process_cluster.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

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
  "a long option or -- after the program is read by proa, with a warning",
  onCluster(async (cluster) => {
    for (const [words, name, output] of [
      ["--ttl 9s b", "--ttl", /^b,$/],
      ["--quiet b", "--quiet", /^b,$/],
      ["--json b", "--json", /^b,$/],
      ["-- -n 4", "--", /^-n,4,$/],
      ["--help", "--help", /Usage/],
      ["--version", "--version", /^proa \d/],
    ] as const) {
      const { status, stdout, stderr } = await bash(cluster, `proa lock a ${show} ${words}`);
      expect([status, stdout]).toEqual([0, expect.stringMatching(output)]);
      expect(stderr).toContain(`the program does not get ${name},`);
    }
    const plain = await bash(cluster, `proa lock a -n 2 ${show} -5 -; proa lock -- a ${show} -v -- --ttl`);
    expect(plain).toEqual({ status: 0, stdout: "-5,-,-v,--,--ttl,", stderr: "" });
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
  "each word keeps its bytes, even if another word differs only in invalid UTF-8",
  onCluster((cluster) =>
    inTempDirectory(async (directory) => {
      await cluster.proa(["put", "a", "1"]);
      const [spelling] = await spellingsOf(cluster, `proa lock a ${show} $'\\xe9' -q`);
      const script = `echo '${show} "$0" "$1"' >$'j\\xe9'; chmod +x j*`;
      for (const [line, bytes] of [
        [`proa lock a -- ${show} $'a\\xe9' a $'\\xef\\xbf\\xbd' $'\\xff' '' b=`, "61e92c612cefbfbd2cff2c2c623d2c"],
        [`proa run --prefix b/ ${show} $'\\xfe' --prefix $'\\xff'`, "fe2c"],
        [`${script}; proa lock a -- $'./j\\xe9' ./j`, "2e2f6ae92c2e2f6a2c"],
        [`proa watch a --from 1 --count 1 --exec=$'printf \\xe9' --cursor 'printf '`, "e9"],
        [spelling, "e92c2d712c"],
        [`echo lock a -- ${show} $'\\xe9' | proa shell`, ""],
      ]) {
        const { stdout, stderr } = await bash(cluster, `cd ${directory}; ${line} ${hex}`);
        expect(stdout, `${line}\n${stderr}`).toBe(bytes);
      }
    }),
  ),
);
