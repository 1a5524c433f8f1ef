/** A start and `config check` name the settings that keep a node from starting, or that it would ignore. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { startNode } from "../../src/mod.ts";
import { staticFlags, withEmbeddedHosts } from "../e2e/embedded_host.ts";
import { rejection } from "../helpers/errors.ts";

test(
  "a given setting of the etcd API requires an etcd port, but a remembered one does not",
  withEmbeddedHosts(async (a) => {
    const start = `proa node start ${staticFlags(a)} --exit-with-parent </dev/null`;
    await a.fails(`${start} --etcd-quota 1MiB`, 2, "Cannot use --etcd-quota: the node has no etcd port");
    await a.fails(`PROA_ETCD_SPACE=a ${start}`, 2, "Cannot use --etcd-space");
    const options = { id: 1, servers: `1,${a.at}`, data: join(a.home, "data"), etcdSpace: "a" };
    expect((await rejection(startNode(options).then((node) => node.stop()))).message).toContain("requires etcdPort");
    await a.embed(`${staticFlags(a)} --etcd-quota 1MiB`); // as 0.7.0 records it
    await a.kill();
    await a.ok(`${start} --existing`);
  }),
);

test(
  "a start that fails because of a client's variable names the variable",
  withEmbeddedHosts(async (a) => {
    await a.ok("proa cert ca && proa cert client ada");
    const start = `proa node start ${staticFlags(a)}`;
    await a.fails(`PROA_CA=tls/ca.crt ${start}`, 2, "unset PROA_CA");
    await a.fails(`PROA_CERT=tls/ada.crt ${start}`, 8, "unset PROA_CERT");
    await a.fails(`PROA_CERT=tls/ca.crt ${start} --cert tls/ada.crt`, 8, "hint: node certificates need");
  }),
);

test(
  "config check applies the refusals of a start that the file decides",
  withEmbeddedHosts(async (a) => {
    const check = async (text: string, expected: string): Promise<void> => {
      writeFileSync(join(a.home, "node.toml"), text);
      const { status, stdout } = await a.run("proa config check node.toml");
      expect([text, status, stdout]).toEqual([text, expected === "valid" ? 0 : 2, expect.stringContaining(expected)]);
    };
    const [open, servers] = ['data = "data"\nlisten_client = "0.0.0.0"\n', 'servers = "1,10.9.0.1:4001"\n'];
    await check('advertise = "10.9.0.1"', "client port 10.9.0.1:5001 without TLS");
    await check(`${servers}id = 1`, "without TLS");
    await check(open, "without TLS");
    await check("audit.writes = true", "Cannot use --audit-writes");
    await check('etcd_quota = "1MiB"', "1: etcd_quota: Cannot use --etcd-quota");
    for (const line of [
      "insecure = true",
      "init = true",
      'join = "a"',
      'tls.cert = "n.crt"',
      "existing = true",
      servers,
    ])
      await check(open + line, "valid");
    await a.embed(`${staticFlags(a)} --listen-client 0.0.0.0 --insecure`);
    await check(open, "valid");
  }),
);
