/** A cluster that changes to TLS, and then changes all certificates, while clients write. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { connect, type Client } from "../../src/mod.ts";
import { withCluster } from "../cluster/process_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { until } from "../helpers/until.ts";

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

test("no put fails while a cluster migrates to TLS and rotates all its certificates", () =>
  withCluster(async (cluster) => {
    const { directory, ids } = cluster;
    const endpoints = cluster.endpoints.split(",");
    const file = (name: string): string => join(directory, "tls", name);
    const proa = async (line: string): Promise<string> => {
      const args = line.replace("SERVERS", cluster.servers).split(" ");
      const { status, stdout, stderr } = await run(proaBinary(), args, { cwd: directory });
      expect([line, status, stderr]).toEqual([line, 0, ""]);
      return stdout;
    };
    using plainClient = connect({ endpoints });
    const plain = new Writer(plainClient, "plain");
    await plain.goesOn();
    await proa("cert ca");
    await proa("cert node --servers SERVERS");
    await proa("cert client ada");

    const change = async (flags: readonly string[], writer: Writer): Promise<void> => {
      for (const id of ids) {
        await cluster.kill(id, "SIGTERM");
        cluster.start(id, cluster.data(id), ["--cert", file(`node-${id}.crt`), ...flags]);
        const scheme = writer !== plain ? "https://" : "";
        await proa(
          `wait ready -e ${scheme}${endpoints[id - 1]} --timeout 20s${scheme === "" ? "" : " --cert tls/ada.crt"}`,
        );
        await writer.goesOn();
      }
    };
    await change(["--tls", "both"], plain);
    using secureClient = connect({ endpoints, tls: { cert: file("ada.crt") } });
    const secure = new Writer(secureClient, "secure");
    await secure.goesOn();
    await plain.stop();
    await change([], secure);

    const serialOf = async (endpoint: string): Promise<unknown> =>
      (JSON.parse(await proa(`cert show ${endpoint} --json`)) as readonly { readonly serial: string }[])[0]?.serial;
    const serials = await Promise.all(endpoints.map(serialOf));
    await proa("cert ca --renew");
    await secure.goesOn();
    await proa("cert node --servers SERVERS");
    await proa("cert client ada");
    await until("all nodes show their new certificates", async () => {
      const now = await Promise.all(endpoints.map(serialOf));
      return now.every((serial, at) => serial !== serials[at]);
    });
    await secure.goesOn();
    await proa(`leader transfer -e ${endpoints.join(",")} --cert tls/ada.crt`);
    await secure.goesOn();
    expect(ids.filter((id) => cluster.isRunning(id))).toEqual(ids);
    await secure.stop();
    const kept = new Set<string>();
    for await (const { key } of secureClient.scan({ prefix: "" }, { keysOnly: true }))
      kept.add(String(Buffer.from(key)));
    expect([...plain.written, ...secure.written].filter((key) => !kept.has(key))).toEqual([]);
  }));
