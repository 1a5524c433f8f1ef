/** Skipping a held lock, registering a program, and the end of a whole job, in the executable. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { hostname } from "node:os";
import { connect } from "../../src/mod.ts";
import { processIsRunning } from "../../src/host/processes.ts";
import type { ProcessCluster } from "../cluster/process_cluster.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { spawn, spawnSync } from "../helpers/child_process.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";

const onCluster = shareCluster(1);

/** Starts proa with a shell script as its program. */
function start(cluster: ProcessCluster, args: readonly string[], script: string) {
  const env = { PROA_ENDPOINTS: cluster.endpoints };
  const child = spawn(proaBinary(), [...args, "--", "sh", "-c", script], { env, detached: true });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (bytes) => (output += String(bytes)));
  return {
    child,
    ended: once(child, "close").then(([code, signal]) => ({ status: code ?? signal, output })),
    printed: (pattern: RegExp) => until(`the output has ${pattern}`, () => pattern.exec(output)),
    [Symbol.dispose]: () => void child.kill("SIGKILL"),
  };
}

test(
  "a held lock is skipped silently with the chosen exit code, and other failures keep theirs",
  onCluster(async (cluster) => {
    const lock = (flags: string, endpoints = cluster.endpoints) =>
      cluster.proa(["lock", "sync", ...flags.split(" "), "--", "echo", "ran"], { endpoints });
    using holder = start(cluster, ["lock", "sync", "--no-wait"], "echo on; read x");
    await holder.printed(/on/);
    for (const [flags, status] of [
      ["--no-wait", 6],
      ["--no-wait -E 0", 0],
      ["--no-wait --json --conflict-exit-code 75", 75],
      ["--timeout 1s -E 75", 75],
    ] as const)
      expect([flags, await lock(flags)]).toEqual([flags, { status, stdout: "", stderr: "" }]);
    const stderr = expect.stringContaining("in use with a limit of 1 holder, not 2");
    for (const flags of ["-n 2", "--no-wait -E 0 -n 2"])
      expect(await lock(flags)).toEqual({ status: 6, stdout: "", stderr });
    expect((await lock("--no-wait -E 0 --timeout 300ms", "127.0.0.1:1")).status).toBe(3);
    using unlimited = start(cluster, ["lock", "sync", "-E", "0"], "true");
    expect((await unlimited.ended).output).toContain("--conflict-exit-code needs --no-wait");
    holder.child.stdin.end("\n");
    expect(await holder.ended).toEqual({ status: 0, output: "on\n" });
    expect(await lock("--no-wait -E 9")).toEqual({ status: 0, stdout: "ran\n", stderr: "" });
  }),
);

test(
  "deleting the key of a lock stops the children that have outlived the program",
  onCluster(async (cluster) => {
    using holder = start(cluster, ["lock", "deleted", "--ttl", "10s"], "trap '' TERM; sleep 600 & echo $$ $!");
    const [, program = 0, child = 0] = (await holder.printed(/(\d+) (\d+)\n/)).map(Number);
    await until("the program has ended", () => !processIsRunning(program));
    await cluster.proa(["kv", "del", "--prefix", "/proa/lock/deleted/"]);
    expect(await holder.ended).toMatchObject({ status: 4, output: expect.stringContaining("its key was deleted") });
    expect(processIsRunning(child)).toBe(false);
  }),
);

test(
  "a restart waits for the children of the program, and kills them after --kill-after",
  onCluster(async (cluster) => {
    await cluster.proa(["kv", "put", "restart/n", "1"]);
    const script = `[ ! -d /proc/$LAST ] || echo overlaps; (trap '' TERM; exec timeout 600 sh -c 'trap "" TERM; echo "run $N $$"; exec sleep 600') & wait`;
    const flags = ["--restart", "--debounce", "1ms", "--kill-after", "500ms", "-q"];
    using running = start(cluster, ["run", "--prefix", "restart/", ...flags], `: \${LAST:=none}; ${script}`);
    const [, child = ""] = await running.printed(/run 1 (\d+)\n/);
    await cluster.proa(["kv", "put", "restart/last", child]);
    expect((await running.printed(/run 1 \d+\n([^]*)run 1 \d+\n/))[1]).toBe("");
  }),
);

test(
  "a registered key exists while the program runs, and returns after a deletion and an outage",
  onCluster(async (cluster) => {
    using client = connect({ endpoints: cluster.endpoints.split(","), timeoutMs: 30_000 });
    const once = ["run", "--register", "web/a", "--", proaBinary(), "kv", "get", "web/a"];
    expect(await cluster.proa(once)).toEqual({ status: 0, stdout: hostname(), stderr: "" });
    expect(await client.get("web/a")).toBeNull();

    const flags = ["--register", "web/a", "--value", "10.0.0.7:80", "--ttl", "2s"];
    using server = start(cluster, ["run", ...flags], "echo on; read x; exit 3");
    await server.printed(/^on/);
    await client.delete("web/a");
    await server.printed(/registered web\/a again/);
    await cluster.kill(1);
    await server.printed(/again\n[^]*warning: Cannot keep web\/a registered/);
    cluster.start(1);
    await server.printed(/again\n[^]*registered web\/a again/);
    expect((await client.get("web/a"))?.text).toBe("10.0.0.7:80");
    server.child.stdin.end("\n");
    expect((await server.ended).status).toBe(3);
    expect(await client.get("web/a")).toBeNull();
  }),
);

test(
  "the program does not start if its key cannot be registered, or if a flag has no effect",
  onCluster(async (cluster) => {
    const tryRun = (flags: string, endpoints = cluster.endpoints) =>
      cluster.proa(["run", ...flags.split(" "), "--", "echo", "ran"], { endpoints });
    expect(await tryRun("--register k --timeout 300ms", "127.0.0.1:1")).toMatchObject({ status: 3, stdout: "" });
    for (const flags of [
      "--prefix a/ --value v",
      "--prefix a/ --ttl 5s",
      "--prefix a/ --kill-after 1s",
      "--register k --restart",
    ])
      expect([flags, await tryRun(flags)]).toMatchObject([flags, { status: 2, stdout: "" }]);
  }),
);

test(
  "the program does not start without keys, or with a prefix that covers its neighbours",
  onCluster(async (cluster) => {
    await cluster.proa(["kv", "put", "shop/port", "80"]);
    const tryRun = (flags: string) => cluster.proa(["run", ...flags.split(" "), "--", "sh", "-c", "echo ran $PORT"]);
    for (const [flags, status, stdout] of [
      ["--prefix sop/ --prefix none/", 5, ""],
      ["--prefix sop/ --allow-empty", 0, "ran\n"],
      ["--prefix shop/ --prefix none/", 0, "ran 80\n"],
      ["--prefix shop", 2, ""],
      ["--prefix shop --allow-unseparated-prefix", 0, "ran 80\n"],
      ["--prefix=", 2, ""],
    ] as const)
      expect(await tryRun(flags), flags).toMatchObject({ status, stdout });
  }),
);

test(
  "a program keeps its values while all keys are gone",
  onCluster(async (cluster) => {
    await cluster.proa(["kv", "put", "vanishing/n", "1"]);
    const flags = ["--prefix", "vanishing/", "--restart", "--debounce", "1ms"];
    using running = start(cluster, ["run", ...flags], 'echo "run $N"; exec sleep 600');
    await running.printed(/run 1\n/);
    await cluster.proa(["kv", "del", "vanishing/n"]);
    await running.printed(/not restarting/);
    await cluster.proa(["kv", "put", "vanishing/n", "2"]);
    expect((await running.printed(/run 1\n([^]*)run 2\n/))[1]).not.toMatch(/^run/m);
  }),
);

test(
  "a note that cannot be written, as after a logout, does not end the job",
  onCluster(async ({ endpoints }) => {
    const line = `${proaBinary()} run --register none --verbose -e ${endpoints} -- echo ran 2>/dev/full`;
    expect(await run("sh", ["-c", line])).toEqual({ status: 0, stdout: "ran\n", stderr: "" });
  }),
);

test(
  "a job runs if the runtime cannot call the C library, as under a tight memory limit",
  onCluster(async ({ endpoints }) => {
    const env = { PROA_ENDPOINTS: endpoints, BUN_JSC_useJIT: "0" };
    const done = await run(proaBinary(), ["lock", "portable", "--", "echo", "ran"], { env });
    expect(done).toEqual({ status: 0, stdout: "ran\n", stderr: "" });
  }),
);

test(
  "a lock that waits for a child names that process and setsid, but not its arguments",
  onCluster(async (cluster) => {
    const waitsForChild = async (flags: readonly string[], at: number): Promise<void> => {
      using holder = start(cluster, ["lock", `server${at}`, ...flags], "sleep 600 & echo $!");
      const [, child] = await holder.printed(/^(\d+)\n/);
      const advice = process.platform === "darwin" ? "launchd" : "setsid";
      await holder.printed(new RegExp(`: sleep \\(pid ${child}\\);.*${advice}`));
      process.kill(Number(child));
      expect((await holder.ended).status).toBe(0);
    };
    await Promise.all([[], ["--json"], ["--quiet"]].map(waitsForChild));
  }),
);

test(
  "a restart names the child that it waits for",
  onCluster(async (cluster) => {
    const flags = ["--prefix", "patient/", "--allow-empty", "--restart", "--debounce", "1ms", "--kill-after", "1d"];
    using running = start(cluster, ["run", ...flags], "(trap '' TERM; echo on; exec sleep 600) & wait");
    await running.printed(/^on$/m);
    await cluster.proa(["kv", "put", "patient/n", "1"]);
    await running.printed(/: sleep \(pid \d+\)/);
  }),
);

test(
  "the timer of the guard is set to 90% of the TTL, and to the grace period once the key is deleted",
  onCluster(async (cluster) => {
    const script = "trap 'kill -STOP $PPID' TERM; echo $$; while :; do sleep 600 & wait; done";
    using holder = start(cluster, ["lock", "guarded", "--ttl", "10000s"], script);
    const [program] = await holder.printed(/^\d+(?=\n)/);
    const list = (...args: string[]): string => spawnSync("pgrep", args, { encoding: "utf8" }).stdout.trim();
    const guard = list("-P", String(holder.child.pid), "-f", "proa-guard");
    const [, seconds] = await until("the guard sleeps", () => /sleep ([\d.]+)/.exec(list("-a", "-s", guard, "sleep")));
    expect(Math.round(Number(seconds) / 100)).toBe(90);
    await cluster.proa(["kv", "del", "--prefix", "/proa/lock/guarded/"]);
    await until("the job of the suspended holder is killed", () => !processIsRunning(Number(program)));
  }),
);
