/** A machine as an operator sees it: a home directory, a shell with `proa`, and at most one running node. */
import { expect } from "bun:test";
import { type ChildProcess, spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { nodeEngineSettings } from "../../src/runtime/bun_settings.ts";
import { PATH } from "../helpers/binary.ts";
import { type Finished, run } from "../helpers/run.ts";
import { loggedProgress, untilDone } from "../helpers/until.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { freePorts } from "../helpers/free_port.ts";

export class Host {
  /** Everything that the node has printed since its last start. */
  log = "";
  private node: ChildProcess | null = null;
  readonly options: { readonly cwd: string; readonly env: Record<string, string> };

  /** `enter` is a command prefix that runs a program on this host. */
  constructor(
    readonly home: string,
    private readonly enter: readonly string[] = [],
  ) {
    mkdirSync(home, { recursive: true });
    this.options = { cwd: home, env: { PATH, HOME: home, PROA_TIMEOUT: "30s" } };
  }

  run(line: string): Promise<Finished> {
    return run("env", [...this.enter, "sh", "-c", line], this.options);
  }

  /** Runs a command that must succeed, and returns its output. */
  async ok(line: string): Promise<string> {
    const { status, stdout, stderr } = await this.run(line);
    if (status !== 0) throw new Error(`${line}: exit ${status}\n${stdout}${stderr}\n${this.log}`);
    return stdout.trim();
  }

  async fails(line: string, exit: number, message: string): Promise<void> {
    const { status, stderr } = await this.run(line);
    expect(stderr).toContain(message);
    expect(status).toBe(exit);
  }

  /** Starts a node and waits until it logs `text`. */
  async start(line: string, text: string | RegExp = " serving "): Promise<void> {
    this.log = "";
    const [cwd, env] = [this.home, { ...nodeEngineSettings, ...this.options.env }]; // saves an exec
    const node = spawn("env", [...this.enter, "sh", "-c", `exec env ${line} --exit-with-parent`], { cwd, env });
    for (const stream of [node.stdout, node.stderr]) stream.on("data", (data) => (this.log += String(data)));
    this.node = node;
    await this.logs(text);
  }

  async logs(text: string | RegExp): Promise<void> {
    const isLogged = (): boolean => (typeof text === "string" ? this.log.includes(text) : text.test(this.log));
    const hasEnded = (): boolean => isLogged() || !this.isRunning;
    await untilDone(String(text), hasEnded, { progress: () => loggedProgress(this.log) }).catch(() => undefined);
    if (typeof text === "string") expect(this.log).toContain(text);
    else expect(this.log).toMatch(text);
  }

  protected get isRunning(): boolean {
    return this.node?.exitCode === null && this.node.signalCode === null;
  }

  /** Whether the node has ended, and all its output is in {@link log}. */
  get hasExited(): boolean {
    const { node } = this;
    return node === null || ((node.exitCode ?? node.signalCode) !== null && !node.stderr.readable);
  }

  /** The join token that the node has printed. */
  async token(): Promise<string> {
    await this.logs("PROA_JOIN_TOKEN=");
    return /PROA_JOIN_TOKEN=(\S+)/.exec(this.log)?.[1] ?? "";
  }

  signal(signal: NodeJS.Signals): void {
    this.node?.kill(signal);
  }

  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    if (this.node?.exitCode !== null || this.node.signalCode !== null) return;
    this.signal(signal);
    await once(this.node, "exit");
  }

  /** Kills the node and deletes all files of the host. */
  async wipe(): Promise<void> {
    await this.kill();
    rmSync(this.home, { recursive: true });
    mkdirSync(this.home);
  }
}

/** A host on loopback. */
export class LocalHost extends Host {
  constructor(
    home: string,
    readonly peer: string,
    readonly service: string,
  ) {
    super(home);
  }

  /** Its pair of addresses. */
  get at(): string {
    return `${this.peer},${this.service}`;
  }
}

export const pki = ".local/state/proa/node/pki";

export function withHosts(body: (a: LocalHost, b: LocalHost, c: LocalHost) => Promise<void>): () => Promise<void> {
  return withHostsOf(LocalHost, body);
}

export function withHostsOf<H extends LocalHost>(
  kind: new (home: string, peer: string, service: string) => H,
  body: (a: H, b: H, c: H) => Promise<void>,
): () => Promise<void> {
  return () =>
    inTempDirectory(async (directory) => {
      const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
      const host = (name: string): H => {
        const [peer = "", service = ""] = addresses.splice(0, 2);
        return new kind(join(directory, name), peer, service);
      };
      const hosts = [host("a"), host("b"), host("c")] as const;
      await body(...hosts).finally(() => Promise.all(hosts.map((each) => each.kill())));
    });
}
