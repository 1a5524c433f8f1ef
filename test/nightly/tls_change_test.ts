/** A cluster that changes to TLS, and then changes all certificates, while clients write. */
import { expect, test } from "bun:test";
import { type ChildProcess, spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type Client } from "../../src/mod.ts";
import { cleanEnvironment } from "../cli/proa.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

const binary = proaBinary();

/** Three nodes in `directory`, each of which can be started anew with other flags. */
class Nodes {
  readonly endpoints: readonly string[];
  private readonly servers: string;
  private readonly children = new Map<number, ChildProcess>();

  constructor(
    private readonly directory: string,
    ports: readonly number[],
  ) {
    const ids = [1, 2, 3];
    this.endpoints = ids.map((id) => `127.0.0.1:${ports[id + 2]}`);
    this.servers = ids.map((id) => `${id},127.0.0.1:${ports[id - 1]},${this.endpoints[id - 1]}`).join(";");
  }

  /** Runs a command line, which must succeed. */
  async proa(line: string): Promise<string> {
    const args = line.replace("SERVERS", this.servers).split(" ");
    const { status, stdout, stderr } = await run(binary, args, { cwd: this.directory, env: cleanEnvironment });
    expect([line, status, stderr]).toEqual([line, 0, ""]);
    return stdout;
  }

  async start(id: number, flags: string): Promise<void> {
    const before = this.children.get(id);
    if (before !== undefined) {
      before.kill("SIGTERM");
      await once(before, "exit");
    }
    const args = `node start --id ${id} --servers ${this.servers} --data n${id}${flags}`.split(" ");
    const child = spawn(binary, args, {
      cwd: this.directory,
      env: cleanEnvironment,
      stdio: ["ignore", "ignore", "pipe"],
    });
    child.stderr.on("data", (text: Buffer) => appendFileSync(join(this.directory, "log"), text));
    this.children.set(id, child);
  }

  get pids(): readonly (number | undefined)[] {
    return [...this.children.values()].map(({ pid }) => pid);
  }

  stop(): void {
    for (const child of this.children.values()) child.kill("SIGKILL");
  }
}

/** Puts one key after the other, from a few callers, until it is stopped; a put that fails is told then. */
class Writer {
  readonly written: string[] = [];
  private running = true;
  private readonly callers: readonly Promise<void>[];

  constructor(
    readonly client: Client,
    prefix: string,
  ) {
    this.callers = [1, 2, 3].map((caller) => this.write(`${prefix}${caller}`));
  }

  /** Waits for `count` more puts. */
  async goesOn(count = 20): Promise<void> {
    const wanted = this.written.length + count;
    await until(`${count} more puts`, () => Promise.resolve(this.written.length >= wanted));
  }

  async stop(): Promise<void> {
    this.running = false;
    await Promise.all(this.callers);
  }

  private async write(name: string): Promise<void> {
    for (let count = 0; this.running; count++) {
      await this.client.put(`${name}-${count}`, "x", { timeoutMs: 20_000 });
      this.written.push(`${name}-${count}`);
    }
  }
}

test("no put fails while a cluster migrates to TLS and rotates all its certificates", async () => {
  const ports = await freePorts(6);
  await inTempDirectory(async (directory) => {
    const nodes = new Nodes(directory, ports);
    const all = [1, 2, 3];
    try {
      for (const id of all) await nodes.start(id, "");
      using plainClient = connect({ endpoints: nodes.endpoints });
      const plain = new Writer(plainClient, "plain");
      await plain.goesOn();
      await nodes.proa("cert ca");
      await nodes.proa("cert node --servers SERVERS");
      await nodes.proa("cert client ada");

      const change = async (flags: string, writer: Writer): Promise<void> => {
        for (const id of all) {
          await nodes.start(id, ` --cert tls/node-${id}.crt${flags}`);
          const scheme = flags === "" || writer !== plain ? "https://" : "";
          await nodes.proa(
            `wait ready -e ${scheme}${nodes.endpoints[id - 1]} --timeout 20s${scheme === "" ? "" : " --cert tls/ada.crt"}`,
          );
          await writer.goesOn();
        }
      };
      await change(" --tls both", plain);
      const file = (name: string): string => join(directory, "tls", name);
      using secureClient = connect({ endpoints: nodes.endpoints, tls: { cert: file("ada.crt") } });
      const secure = new Writer(secureClient, "secure");
      await secure.goesOn();
      await plain.stop();
      await change("", secure);

      const { pids } = nodes;
      const serialOf = async (endpoint: string): Promise<unknown> =>
        (JSON.parse(await nodes.proa(`cert show ${endpoint} --json`)) as readonly { readonly serial: string }[])[0]
          ?.serial;
      const serials = await Promise.all(nodes.endpoints.map(serialOf));
      await nodes.proa("cert ca --renew");
      await secure.goesOn();
      await nodes.proa("cert node --servers SERVERS");
      await nodes.proa("cert client ada");
      await until("all nodes show their new certificates", async () => {
        const now = await Promise.all(nodes.endpoints.map(serialOf));
        return now.every((serial, at) => serial !== serials[at]);
      });
      await secure.goesOn();
      await nodes.proa(`leader transfer -e ${nodes.endpoints.join(",")} --cert tls/ada.crt`);
      await secure.goesOn();
      expect(nodes.pids).toEqual(pids);
      await secure.stop();
      const kept = new Set<string>();
      for await (const { key } of secureClient.scan({ prefix: "" }, { keysOnly: true }))
        kept.add(String(Buffer.from(key)));
      expect([...plain.written, ...secure.written].filter((key) => !kept.has(key))).toEqual([]);
    } catch (error) {
      console.error(readFileSync(join(directory, "log"), "utf8").slice(-4000));
      throw error;
    } finally {
      nodes.stop();
    }
  });
}, 240_000);
