/** `proa lock` on Windows: a job ends before its lock can pass on. The node has TLS and users. */
import { expect, test } from "bun:test";
import { startWindowsGuard } from "../../cli/process/windows_guard.ts";
import { bunRuntime } from "../../src/runtime/bun.ts";
import { freePorts } from "../helpers/free_port.ts";
import type { Finished } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";
import { waitMs, type WindowsMachine, withWindows } from "./windows_machine.ts";

function testWithNode(title: string, body: (machine: WindowsMachine) => Promise<void>): void {
  const withNode = async (machine: WindowsMachine): Promise<void> => {
    const [peer, client] = await freePorts(2);
    await machine.proa.startNode(`--init --data n1 --advertise 127.0.0.1:${peer},127.0.0.1:${client}`);
    // Of the two pings of this job, one is an orphan.
    machine.batch("endless", "cmd /c start /b ping -n 600 127.0.0.1 >nul", "ping -n 600 127.0.0.1 >nul");
    machine.batch("look", "tasklist >programs.txt");
    await body(machine);
  };
  test(title, () => withWindows(withNode), 1_200_000);
}

testWithNode("a batch file gets its arguments and the variables of the lock, also in a space", async (machine) => {
  machine.batch("show", "echo %1 %PROA_LOCK_NAME% %PROA_LOCK_KEY% %PROA_LOCK_TOKEN%", "proa locks --space team");
  await machine.proa.proa("space create team");
  const printed = await machine.proa.proa("lock shown --space team -- show", "a & b");
  expect(printed).toMatch(/^"a & b" shown \/proa\/lock\/shown\/\w+ \d+\r\n[^]*^shown +held .* show /m);
});

testWithNode("proa exits with all 32 bits of the program's exit code", async (machine) => {
  const codes = ["0", "7", "256", "-1073741819"];
  machine.batch("codes", ...codes.flatMap((code) => [`proa lock codes -- cmd /c exit ${code}`, "echo %errorlevel%"]));
  expect((await machine.run(["cmd", "/c", "codes"])).stdout.trim().split("\r\n")).toEqual(codes);
});

testWithNode(
  "--once-per repeats a run that has failed with 256, and skips the job after a success",
  async (machine) => {
    machine.batch("period", "echo ran for %PROA_LOCK_PERIOD%", "exit /b %1");
    const runWith = async (code: string): Promise<string> =>
      (await machine.proa.run("lock period --once-per 36500d -- period", code)).stdout.trim();
    expect(await runWith("256")).toStartWith("ran for 1970-01-01");
    expect(await runWith("0")).toStartWith("ran for 1970-01-01");
    expect(await runWith("0")).toBe("");
  },
);

testWithNode("a held lock turns other callers away, and a semaphore admits a second holder", async (machine) => {
  const holder = await holdEndlessly(machine, "busy");
  const statusOf = async (flags: string, word = "ran"): Promise<number | null> =>
    (await machine.proa.run(`lock busy ${flags} -- echo`, word)).status;
  expect(await statusOf("--no-wait")).toBe(6);
  expect(await statusOf("--no-wait -E 42")).toBe(42);
  expect(await statusOf("--timeout 10s")).toBe(124);
  expect(await statusOf("--no-wait", "cmd.exe cannot pass on\na line break")).toBe(2);
  expect(await machine.proa.proa("lock pair -n 2 -- proa lock pair -n 2 --no-wait -- echo second")).toBe("second");
  await machine.proa.proa(`lease revoke ${holder.lease}`);
  await holder.ended;
});

testWithNode("two holders never overlap, even if a child outlives the program of the first", async (machine) => {
  machine.batch("child", "proa wait key finish >nul", "echo first ends>>order.txt");
  machine.batch("first", "echo first begins>>order.txt", "start /b cmd /c child");
  machine.batch("second", "echo second runs>>order.txt");
  const first = machine.run(["cmd", "/c", "proa lock order -- first 2>first.log"]);
  await until("the first job runs", () => machine.read("order.txt") !== "", waitMs);
  const second = machine.proa.run("lock order -- second");
  const hasOverlap = (): boolean => machine.read("order.txt").includes("second");
  const isWaiting = async (): Promise<boolean> =>
    machine.read("first.log").includes("children") && (await entriesOf(machine, "order")).length === 2;
  await until("both commands wait", async () => hasOverlap() || (await isWaiting()), waitMs);
  await machine.proa.proa("put finish now");
  expect([(await first).status, (await second).status]).toEqual([0, 0]);
  expect(machine.read("order.txt")).toBe("first begins\nfirst ends\nsecond runs\n");
  expect(machine.read("first.log")).toMatch(/children: cmd\.exe \(pid \d+\).*; start a process as a service/);
});

testWithNode("the job of a killed proa ends with its children before the next holder starts", async (machine) => {
  const before = await machine.processes("proa.exe");
  const holder = await holdEndlessly(machine, "killed");
  const next = machine.proa.proa("lock killed -- look");
  await machine.command("taskkill", "/F", "/PID", holder.pid);
  await next;
  expect(programsSeenOn(machine)).not.toContain("ping.exe");
  await holder.ended;
  const isGuardGone = async (): Promise<boolean> => (await machine.processes("proa.exe")).length === before.length;
  await until("no guard is left", isGuardGone, waitMs);
});

testWithNode("the job of a suspended proa ends with its children before the next holder starts", async (machine) => {
  const holder = await holdEndlessly(machine, "suspended");
  await callOnProcess(machine, "NtSuspendProcess", holder.pid);
  await machine.proa.proa("lock suspended -- look");
  await callOnProcess(machine, "NtResumeProcess", holder.pid);
  expect(programsSeenOn(machine)).not.toContain("ping.exe");
  expect((await holder.ended).status).toBe(4);
});

testWithNode("a program cannot ask to leave the job, as the shells of Cygwin do", async (machine) => {
  const script = `
    import { dlopen } from "bun:ffi";
    const args = ["ptr", "ptr", "ptr", "ptr", "i32", "u32", "ptr", "ptr", "ptr", "ptr"];
    const { CreateProcessW } = dlopen("kernel32.dll", { CreateProcessW: { args, returns: "i32" } }).symbols;
    const line = Buffer.from("cmd /c exit\\0", "utf16le");
    const startup = new Uint32Array(26).fill(104, 0, 1);
    const start = (flags) => CreateProcessW(null, line, null, null, 0, flags, null, null, startup, new Uint8Array(24));
    const CREATE_BREAKAWAY_FROM_JOB = 0x1000000;
    console.log(start(0) !== 0, start(CREATE_BREAKAWAY_FROM_JOB) !== 0);`;
  await machine.program("breakaway", script);
  machine.batch("leave", "breakaway");
  expect(await machine.proa.proa("lock leave -- leave")).toBe("true false");
});

testWithNode("a job ends with its children when its lease is revoked", async (machine) => {
  const holder = await holdEndlessly(machine, "revoked");
  await machine.proa.proa(`lease revoke ${holder.lease}`);
  await expectLoss(machine, holder);
});

testWithNode("a job ends with its children when its lease cannot be renewed", async (machine) => {
  const holder = await holdEndlessly(machine, "outage");
  await machine.proa.proa("node stop --data n1 --force");
  await expectLoss(machine, holder);
});

test("a runtime without the functions of Windows is refused", async () => {
  await expect(startWindowsGuard(bunRuntime)).rejects.toMatchObject({ code: "USAGE" }); // this process has none
});

interface Holder {
  readonly pid: string;
  readonly lease: string;
  readonly ended: Promise<Finished>;
}

/** Resolves when all processes of the job run. */
async function holdEndlessly(machine: WindowsMachine, name: string): Promise<Holder> {
  const ended = machine.proa.run(`lock ${name} -- endless`);
  await until("both pings run", async () => (await machine.processes("ping.exe")).length === 2, waitMs);
  const [entry] = await entriesOf(machine, name);
  if (entry === undefined) throw new Error(`nobody holds the lock ${name}`);
  return { ...entry, ended };
}

/** The holder and the waiters of a lock. */
async function entriesOf(machine: WindowsMachine, name: string): Promise<Pick<Holder, "pid" | "lease">[]> {
  const rows = (await machine.proa.proa(`locks ${name}`)).split("\n").map((row) => row.trim().split(/\s+/));
  return rows.filter(([lock]) => lock === name).map((row) => ({ pid: row[4] ?? "", lease: row.at(-1) ?? "" }));
}

async function expectLoss(machine: WindowsMachine, holder: Holder): Promise<void> {
  await until("the pings have ended", async () => (await machine.processes("ping.exe")).length === 0, waitMs);
  const { status, stderr } = await holder.ended;
  expect(stderr).toContain("Cannot hold the lock");
  expect(status).toBe(4);
}

/** The programs that ran while the batch file `look` held the lock. */
function programsSeenOn(machine: WindowsMachine): readonly string[] {
  const listing = machine.read("programs.txt").replaceAll("\0", ""); // in a job, wine's tasklist writes UTF-16
  const programs = listing.match(/^\S+\.exe/gm) ?? [];
  expect(programs).toContain("tasklist.exe");
  return programs;
}

/** Windows has no command that suspends a process, so a script calls the system. */
async function callOnProcess(
  machine: WindowsMachine,
  name: "NtSuspendProcess" | "NtResumeProcess",
  pid: string,
): Promise<void> {
  const script = `
    import { dlopen } from "bun:ffi";
    const kernel = dlopen("kernel32.dll", { OpenProcess: { args: ["u32", "i32", "u32"], returns: "i64" } }).symbols;
    const native = dlopen("ntdll.dll", { ${name}: { args: ["i64"], returns: "i32" } }).symbols;
    const PROCESS_SUSPEND_RESUME = 0x800;
    console.log(native.${name}(kernel.OpenProcess(PROCESS_SUSPEND_RESUME, 0, ${pid})));`;
  expect(await machine.script(script)).toBe("0");
}
