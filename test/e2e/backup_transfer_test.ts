/** A backup that is cut off is never reported as saved, and a reader that is killed leaves no copy. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { once } from "node:events";
import { join } from "node:path";
import { connect } from "../../src/mod.ts";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { rejection } from "../helpers/errors.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const identity = join(import.meta.dirname, "..", "released", "level_5", "identity.txt");
const recipient = "age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg";

/** Returns how many bytes of a backup the proxy passes on. */
type Cut = (backup: Buffer) => number | Promise<number>;

/** Saves a backup through a proxy that ends the response as if it were complete, as nginx does for HTTP/1.0. */
async function saveThroughProxy(service: string, cut: Cut, space = "default"): Promise<Buffer> {
  const proxy = createServer(async ({ url = "", headers }, response) => {
    const own = Object.entries(headers).filter(([name]) => name.startsWith("x-proa-")) as [string, string][];
    const upstream = await fetch(`http://${service}${url}`, { headers: own }).catch(() => null);
    if (upstream === null) return void response.writeHead(502).end();
    const body = Buffer.from(await upstream.arrayBuffer());
    for (const [name, value] of upstream.headers) if (name.startsWith("x-proa-")) response.setHeader(name, value);
    response.writeHead(upstream.status).end(url.includes("snapshot") ? body.subarray(0, await cut(body)) : body);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const endpoints = [`127.0.0.1:${(proxy.address() as AddressInfo).port}`];
  await using client = connect({ endpoints, space, timeoutMs: 30_000 });
  const chunks: Uint8Array[] = [];
  expect(await client.admin.saveBackup((chunk) => chunks.push(chunk)).finally(() => proxy.close())).toEqual({
    missing: [],
  });
  return Buffer.concat(chunks);
}

test("saveBackup rejects a truncated backup", () =>
  withEmbedded({ nodes: 1 }, async (cluster) => {
    const [client, service] = [cluster.client(), cluster.endpoint(1)];
    await client.put("large", "x".repeat(200_000));
    await client.admin.createSpace({ name: "team" });
    const expectOnlyWholeFiles = async (cuts: readonly Cut[]): Promise<void> => {
      for (const space of ["default", "team"]) {
        writeFileSync(join(cluster.directory, "saved"), await saveThroughProxy(service, ({ length }) => length, space));
        expect(await cluster.ok("backup", "info", "saved", "--identity", identity)).toContain("team");
      }
      for (const cut of cuts) expect((await rejection(saveThroughProxy(service, cut))).code).toBe("UNREACHABLE");
    };
    const anywhere: Cut[] = [() => 528, ({ length }) => length - 1, ({ length }) => length - 32];
    const afterFirstSpace: Cut = (backup) => backup.indexOf(backup.subarray(0, 8), 8);
    await expectOnlyWholeFiles([() => 0, afterFirstSpace, ...anywhere]);

    await client.admin.changeSettings({ backup_recipients: recipient });
    const afterAgeChunk: Cut = (backup) => backup.indexOf("\n--- ") + 49 + 16 + 65_552;
    const byCrash: Cut = () => cluster.kill(1).then(() => 100_000);
    await expectOnlyWholeFiles([() => 40, afterAgeChunk, ...anywhere, byCrash]);
  }));

const noStrace = missing(["strace"]);

test.skipIf(noStrace !== null)(
  `no temporary copy of a backup or a log has a name while it holds data${leftOut(noStrace)}`,
  () =>
    withEmbedded({ nodes: 1 }, async (cluster) => {
      const { host } = cluster;
      await cluster.client().put("key", "value");
      await host.ok("mkdir scratch && cp -a n1 data"); // with the write-ahead log
      const traced = "TMPDIR=$PWD/scratch strace -fy -o trace -e trace=/write,copy_file_range,sendfile proa";
      for (const line of [
        `${traced} backup save saved --data data --recipient ${recipient}`,
        `gzip < saved | ${traced} backup info - --identity ${identity} | grep -E 'keys:? +1$'`,
        `${traced} backup restore saved --identity ${identity} --data restored`,
      ]) {
        await host.ok(line);
        const writes = (await host.ok(`grep -F '/scratch/' trace`)).split("\n");
        expect(writes.filter((write) => !write.includes("(deleted)"))).toEqual([]);
      }
      expect(await host.ok("ls -A scratch")).toBe("");
    }),
);
