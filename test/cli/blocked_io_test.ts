/** `--timeout` ends a command that waits for its input or for the reader of its output, whatever the kind of file. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { desertedEndpoint } from "../client/foreign_server.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { spawn } from "../helpers/child_process.ts";
import { openPipe } from "../helpers/named_pipe.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { proaCommand } from "./proa.ts";

/** Turns a command that hangs into a failure. */
const killAfterMs = 30_000;
const timedOut = [124, expect.stringMatching(/^proa: error: (Timed out after 200ms|The watch timed out)/)];

/** Other systems never have /proc. */
const cannotHideProc = process.platform === "linux" ? missing(["unshare"], { root: true }) : null;
const withoutProc =
  process.platform === "linux"
    ? ["unshare", "-m", "sh", "-c", 'mount -t tmpfs none /proc/$$/fd && exec "$@"', "sh"]
    : [];

interface Setting {
  readonly endpoint?: string;
  readonly launcher?: readonly string[];
  readonly timeout?: string;
}

/**
 * The exit status and stderr of a bash script, in which `p` replaces the shell with proa. Its stdin is a silent socket,
 * and its stdout a socket without a reader. Of the named pipes, `unused` is not open, `idle` is empty and `full` is full.
 */
async function outcomeOf(script: string, { endpoint, launcher = [], timeout = "200ms" }: Setting = {}) {
  let outcome: [number | null, string];
  await inTempDirectory(async (cwd) => {
    using _idle = openPipe(join(cwd, "idle"));
    using full = openPipe(join(cwd, "full"));
    full.fill();
    writeFileSync(join(cwd, "large"), largeValue);
    const text = `command=("$@"); p() { exec "\${command[@]}" --timeout ${timeout} "$@"; }; mkfifo unused; ${script}`;
    const env = { PROA_ENDPOINTS: endpoint ?? (await desertedEndpoint()) };
    const options = { cwd, env, timeout: killAfterMs, killSignal: "SIGKILL" } as const;
    const child = spawn("bash", ["-c", text, "bash", ...launcher, ...proaCommand], options);
    let stderr = "";
    child.stderr.on("data", (chunk) => (stderr += chunk));
    const closed = once(child, "close");
    await once(child, "exit");
    child.stdin.destroy();
    child.stdout.destroy();
    outcome = [(await closed)[0], stderr];
  });
  return outcome;
}

const largeValue = Array.from({ length: 130_000 }, (_, at) => `${at}\n`).join("");

for (const [input, script] of Object.entries({
  "a silent socket": "p kv put a -",
  "a named pipe without a writer": "p kv put a @unused",
  "a silent named pipe": "p kv put a @idle",
  "a silent process substitution": "exec 3<&0; p kv put a @<(cat <&3 2>&-)",
  "a silent /dev/stdin": "p kv put a @/dev/stdin <idle",
  "input that trickles": "p kv put a - < <(exec 2>&-; while printf x; do read -t 1 <>idle; done)",
  "a backup on stdin": "p backup restore - --data data --id 1 --servers 1,127.0.0.1:1,127.0.0.1:2",
  "a backup in a named pipe": "p backup info unused",
  "a new password": "p user add ada",
  "a connection file": "p context import -",
  "a certificate in a named pipe": "p cert show ./unused",
  "a certificate to revoke": "p cert revoke ./unused",
  "the CA of a watch": "p kv watch a --initial --ca unused",
  "the configuration of a node": "p node start --data data --config unused",
  "the configuration of a detached node": "p node start --detach --data data --config unused",
  "a cluster key": "p node start --data data --id 1 --servers 1,127.0.0.1:1 --cluster-key-file unused",
})) {
  test(`--timeout ends the wait for ${input}`, async () => expect(await outcomeOf(script)).toEqual(timedOut));
}

test.skipIf(cannotHideProc !== null)(`--timeout holds for pipes without /proc${leftOut(cannotHideProc)}`, async () => {
  for (const script of ["p kv put a - <idle", "p version >full"])
    expect(await outcomeOf(script, { launcher: withoutProc })).toEqual(timedOut);
});

test("--timeout holds if the error cannot be printed either", async () => {
  expect(await outcomeOf("p version >full 2>&1")).toEqual([124, ""]);
  expect(await outcomeOf("p kv put a - 2>full")).toEqual([124, ""]);
});

test("--timeout ends the wait for the reader of a socket", () =>
  withSingleNode(async ({ client, endpoint }) => {
    for (const key of "abcd") await client.put(key, largeValue);
    for (const script of ["p kv export", "p kv export full", "p kv watch --initial"]) {
      const outcome = await outcomeOf(script, { endpoint, timeout: "1s" });
      expect([script, outcome]).toEqual([script, [124, expect.stringMatching(/timed out/i)]]);
    }
  }));

test("input and output that arrive in time are complete", () =>
  withSingleNode(async ({ client, endpoint }) => {
    const launcher = cannotHideProc === null ? withoutProc : [];
    const script = `set -e
      cat large | (p kv put a -)
      cat large >unused & (p kv put b @unused)
      : >unused & (p kv put c @unused 2>&1) | grep -q "the pipe is empty"
      (p kv put c "")
      (p kv get a --raw) | cmp - large`;
    expect(await outcomeOf(script, { endpoint, launcher, timeout: "1m" })).toEqual([0, ""]);
    const values = await Promise.all([..."abc"].map(async (key) => Buffer.from((await client.get(key)).value)));
    expect(values.map(String)).toEqual([largeValue, largeValue, ""]);
  }));

test("a command that timed out leaves its stdin blocking, and later input to the next reader", async () => {
  const script = "exec 3<>idle; (p kv put a - <&3 2>/dev/null); echo later $? >&3; head -n 1 <&3 >&2";
  const launcher = cannotHideProc === null ? withoutProc : [];
  const flags = "perl -MFcntl -e 'exit((fcntl(STDIN, F_GETFL, 0) & O_NONBLOCK) != 0)' <&3";
  expect(await outcomeOf(`${script}; ${flags}`, { launcher })).toEqual([0, "later 124\n"]);
});

test.skipIf(process.platform !== "linux")("SIGTERM ends an import while it parses a large document", async () => {
  const [program, ...before] = proaCommand;
  const env = { PROA_ENDPOINTS: await desertedEndpoint() };
  const child = spawn(program, [...before, "kv", "import", "--from", "yaml"], { env });
  const exited = once(child, "exit");
  // The command reads its input only after it has installed its signal handlers.
  await new Promise((resolve) => child.stdin.end("a: [1, 2, 3]\n".repeat(400_000), resolve));
  const catchesSigterm = (): boolean => {
    const mask = /^SigCgt:\s*(\w+)/m.exec(readFileSync(`/proc/${child.pid}/status`, "utf8"))?.[1];
    return (BigInt(`0x${mask}`) & (1n << 14n)) !== 0n;
  };
  await until("the parser to run", () => child.exitCode !== null || !catchesSigterm());
  child.kill("SIGTERM");
  expect(await exited).toEqual([null, "SIGTERM"]);
});
