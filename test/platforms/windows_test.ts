/** What the executable does differently on Windows. The checks share a wine prefix and a node, which are slow to make. */
import { expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { freePorts } from "../helpers/free_port.ts";
import { until } from "../helpers/until.ts";
import type { Download } from "./download.ts";
import { waitMs, type WindowsMachine, withWindows } from "./windows_machine.ts";

const checks: { readonly title: string; readonly body: () => Promise<void> }[] = [];
const check = (title: string, body: () => Promise<void>): void => void checks.push({ title, body });

let proa: Download;
let machine: WindowsMachine;

test("windows-x64 protects files, passes arguments on and ends the right processes", () => {
  return withWindows(async (started) => {
    machine = started;
    ({ proa } = machine);
    mkdirSync(onC("n1")); // as a user may, so that the directory starts with the ACL of its parent
    const [peer, client] = await freePorts(2);
    const flags = String.raw`--data C:\n1 --audit-log C:\audit.log --snapshot-size 1MiB`;
    await proa.startNode(`--init --advertise 127.0.0.1:${peer},127.0.0.1:${client} ${flags}`);
    await proa.proa("put app/version 1");
    const failures: string[] = [];
    for (const { title, body } of checks) await body().catch((error: unknown) => failures.push(`${title}: ${error}`));
    expect(failures).toEqual([]);
  });
}, 1_200_000);

// Wine turns an ACL into a Unix mode. It neither enforces an ACL nor passes it on to the files of a directory.
check("keys, contexts, data and backups get an ACL that admits no other user", async () => {
  await proa.proa(String.raw`backup save C:\saved.snapshot`);
  await proa.proa(String.raw`context export C:\context.json`);
  await proa.proa(String.raw`cert ca --dir C:\ca`);
  const secrets = ["n1", "n1/pki/root.key", "audit.log", "saved.snapshot", "context.json", "ca/ca.key"];
  const contexts = ["proa", "proa/contexts.json"].map((name) => `${machine.profile}/.config/${name}`);
  expect([...secrets, ...contexts, "ca/ca.crt"].filter(admitsOthers)).toEqual(["ca/ca.crt"]);
});

check("kv export writes nested keys into an existing folder, and rejects names that Windows forbids", async () => {
  await proa.proa("put tree/a/b/c 1");
  mkdirSync(onC("tree"));
  await proa.proa("kv export --prefix tree/ tree/");
  expect(readFileSync(onC("tree/a/b/c"), "utf8")).toBe("1");
  expect(admitsOthers("tree")).toBe(true);
  await proa.proa("put tree/A/d 2");
  expect((await proa.run("kv export --prefix tree/ merged/")).status).toBe(9);
  await proa.proa("put tree/nul.txt 3");
  expect((await proa.run("kv export --prefix tree/ device/")).stderr).toContain("cannot be used as a file name");
  expect(["merged", "device"].filter((name) => existsSync(onC(name)))).toEqual([]);
});

check("run passes arguments unchanged to a program and through a batch file", async () => {
  const text = String.raw`a b %PATH% %PATH:a=b% !PATH! "&echo x&" \" ^(é) c:\ `.trimEnd();
  writeFileSync(onC("shim.cmd"), "@C:\\proa.exe %*\r\n");
  for (const program of [String.raw`C:\proa.exe`, "shim"]) {
    await proa.proa(`run --prefix app/ -- ${program} put argument`, `${program} ${text}`);
    expect(await proa.proa("get argument")).toBe(`${program} ${text}`);
  }
  expect(await proa.proa("run --prefix app/ -- cmd /c echo X")).toBe("X");
});

check("run --restart ends the former program, and a killed proa takes its program along", async () => {
  const ended = proa.run("run --restart --prefix app/ -- ping -n 600 127.0.0.1");
  const first = await machine.startedProcess("ping.exe", []);
  await proa.proa("put app/version 2");
  const second = await machine.startedProcess("ping.exe", [first]);
  expect(await machine.processes("ping.exe")).toEqual([second]);
  const node = String(JSON.parse(readFileSync(onC("n1/node.json"), "utf8")).pid);
  await machine.command("taskkill", "/F", "/PID", await machine.startedProcess("proa.exe", [node]));
  await until("the program has ended", async () => (await machine.processes("ping.exe")).length === 0, waitMs);
  await ended;
});

check("a program that ends by itself leaves its background processes running", async () => {
  writeFileSync(onC("daemon.cmd"), "@start /b ping -n 600 127.0.0.1 >nul\r\n");
  const ended = proa.run("run --prefix app/ -- daemon"); // the background process may keep its output open
  const pid = await machine.startedProcess("ping.exe", []);
  await until("proa has ended", async () => (await machine.processes("proa.exe")).length === 1, waitMs);
  await machine.command("taskkill", "/F", "/PID", pid);
  expect((await ended).status).toBe(0);
});

check("watch --exec ends the whole command at its timeout", async () => {
  const command = "echo %PROA_KEY% & ping -n 600 127.0.0.1";
  const { status, stdout } = await proa.run("kv watch app/version --initial --timeout 20s --exec", command);
  expect(stdout).toStartWith("app/version");
  expect(status).toBe(124);
  expect(await machine.processes("ping.exe")).toEqual([]);
});

check("node stop spares a process that has got the recorded id", async () => {
  const record = readFileSync(onC("n1/node.json"), "utf8");
  const unrelated = machine.command("ping", "-n", "600", "127.0.0.1").catch(() => "killed");
  const pid = await machine.startedProcess("ping.exe", []);
  writeFileSync(onC("n1/node.json"), JSON.stringify({ ...JSON.parse(record), pid: Number(pid) }));
  const { status } = await proa.run("node stop --data n1");
  writeFileSync(onC("n1/node.json"), record);
  expect(status).toBe(9);
  await machine.command("taskkill", "/F", "/PID", pid);
  await unrelated;
});

check("hints and XDG_STATE_HOME take paths with a drive letter", async () => {
  const stopped = String.raw`C:\my data`;
  await proa.proa("backup save for-hint.snapshot");
  const { stdout, stderr } = await proa.run("backup restore for-hint.snapshot --data", stopped);
  expect(stdout + stderr).toContain(`--data "${stopped}"`);
  const status = (): Promise<string> =>
    machine.command("cmd", "/c", String.raw`set XDG_STATE_HOME=C:\state& C:\proa.exe demo status 2>&1& exit 0`);
  expect(await status()).toContain(String.raw`C:\state\proa\demo`);
  // Format (0.3.0): the demo that it has created stays in use.
  mkdirSync(onC(`${machine.profile}/.local/state/proa/demo`), { recursive: true });
  expect(await status()).toContain(String.raw`\.local\state\proa\demo`);
});

check("segments are reclaimed while they are read, and outlast the end of the node", async () => {
  const value = "v".repeat(30_000);
  await proa.proa("put large", value);
  await proa.proa("cluster set history_revisions=10");
  const segments = (): string[] => (existsSync(onC("n1/segments")) ? readdirSync(onC("n1/segments")) : []);
  const seen = new Set<string>();
  const isReclaimed = async (): Promise<boolean> => {
    for (const name of segments()) seen.add(name);
    await proa.proa("bench --op mixed --value-size 65536 --key-count 10 --in-flight 4 --duration 2s");
    return [...seen].some((name) => !segments().includes(name));
  };
  await until("a segment is deleted", isReclaimed, waitMs);
  await proa.proa("node stop --data n1");
  await proa.startNode("--existing --data n1");
  expect(await proa.proa("get large")).toBe(value);
});

check("node start --detach returns, and prints a join command without a variable", async () => {
  const [peer, client] = await freePorts(2);
  const address = `127.0.0.1:${peer},127.0.0.1:${client}`;
  const printed = await proa.proa(`node start --detach --init --data n2 --advertise ${address}`);
  const [command = ""] = /(?<=^ {2}proa )node start --join .* --token .*/m.exec(printed) ?? [];
  const [secondPeer, secondClient] = await freePorts(2);
  await proa.proa(`${command} --data n3 --advertise 127.0.0.1:${secondPeer},127.0.0.1:${secondClient}`);
  for (const data of ["n3", "n2"]) expect(await proa.proa(`node stop --data ${data}`)).toStartWith("stopped node");
});

function onC(path: string): string {
  return machine.onC(path);
}

function admitsOthers(path: string): boolean {
  return (statSync(onC(path)).mode & 0o007) !== 0;
}
