/** `--timeout` stops commands that would run or wait forever, and reports the timeout. */
import { expect, test } from "bun:test";
import { jsonError, proa, proaCommand } from "./proa.ts";
import { connect } from "../../src/connect.ts";
import { desertedEndpoint, silentServer } from "../client/foreign_server.ts";
import { run } from "../helpers/run.ts";
import type { Finished } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { withSingleNode } from "../cluster/single_node.ts";

/** The end of a command whose stdin is a pipe that nothing is written to. */
async function ended(args: readonly string[]): Promise<Finished> {
  let finished: Finished;
  await inTempDirectory(async (cwd) => {
    const idle = 'mkfifo idle && exec 3<>idle && "$@" <idle';
    finished = await run("sh", ["-c", idle, "sh", ...proaCommand, ...args], { cwd });
  });
  return finished;
}

for (const line of ["cluster status --watch", "kv put a -", "kv txn"]) {
  test(`${line} exits with 124 on timeout`, async () => {
    const args = [...line.split(" "), "--timeout", "100ms", "-e", await desertedEndpoint()];
    const { status, stderr } = await ended(args);
    expect([status, stderr.split("\n")[0]]).toEqual([124, "proa: error: Timed out after 100ms (--timeout)"]);
    const json = await ended([...args, "--json"]);
    expect(jsonError(json.stderr)["code"]).toBe("WAIT_TIMEOUT");
  });
}

test("a stalled stdout reader does not block a command beyond its timeout", () =>
  withSingleNode(async ({ url, endpoint }) => {
    for (const key of ["a", "b"]) await fetch(`${url}/v1/kv/${key}`, { method: "PUT", body: "x".repeat(200_000) });
    for (const line of ["kv watch --initial", "kv export", "kv ls --values"]) {
      await inTempDirectory(async (cwd) => {
        const full = 'mkfifo full && exec 3<>full && "$@" >full'; // nothing reads it
        const args = [...line.split(" "), "--timeout", "1s", "-e", endpoint];
        const { status, stderr } = await run("sh", ["-c", full, "sh", ...proaCommand, ...args], {
          cwd,
        });
        expect([line, status, stderr]).toEqual([
          line,
          124,
          expect.stringMatching(/^proa: error: (Timed out|The \w+ timed out)/),
        ]);
      });
    }
  }));

/** Within a short timeout, a healthy node cannot be told from one that never responds. */
async function withSlowNode(body: (endpoints: readonly string[]) => Promise<void>): Promise<void> {
  const server = await silentServer();
  await body([await desertedEndpoint(), server.endpoint]).finally(() => server.close());
}

for (const [line, exit] of Object.entries({
  "lock job true": 3,
  "kv get a": 3,
  "kv export": 3,
  "lease keepalive 1": 3,
  "leader show --check": 3,
  "cluster status": 3,
  "cluster status --check": 7,
  doctor: 7,
  "wait ready": 124,
})) {
  test(`${line} blames a short timeout, not the nodes`, () =>
    withSlowNode(async (endpoints) => {
      const env = { PROA_ENDPOINTS: endpoints.join(), PROA_TIMEOUT: "1ms" };
      const { status, stdout, stderr } = await proa(line.replace("true", "-- true").split(" "), { env });
      expect([status, stdout]).toEqual([exit, ""]);
      expect(stderr).toMatch(/^proa: error: .*: the timeout was too short to get a response.*\nhint: allow more time/);
    }));
}

test("the library blames a short timeout, but not a long one", () =>
  withSlowNode(async (endpoints) => {
    using client = connect({ endpoints });
    const failures = [50, 1000].map((timeoutMs) => client.get("a", { timeoutMs }).catch((error) => error));
    expect((await Promise.all(failures)).map(({ code, message }) => [code, message])).toEqual([
      ["UNREACHABLE", "Cannot get a: the timeout was too short to get a response"],
      ["UNREACHABLE", "Cannot get a: no node responds"],
    ]);
  }));
