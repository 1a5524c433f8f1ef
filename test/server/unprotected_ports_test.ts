/** A node serves other hosts without TLS or credentials only after a start with `--insecure`. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { startNode } from "../../src/mod.ts";
import { etcdClient } from "../conformance/etcd_client.ts";
import { type EmbeddedHost, withEmbeddedHosts } from "../e2e/embedded_host.ts";
import { rejection } from "../helpers/errors.ts";
import { freePort } from "../helpers/free_port.ts";

const flagsOf = ({ at }: EmbeddedHost): string => `--id 1 --servers 1,${at} --data ~/data`;
const cert = "--cert ~/tls/node-1.crt";
const [client, peer] = ["--listen-client 0.0.0.0", "--listen 0.0.0.0"];

async function createSecrets(host: EmbeddedHost): Promise<void> {
  await host.ok(`proa cert ca && proa cert node --servers '1,${host.at}' && proa cert client root`);
  writeFileSync(join(host.home, "key"), "k".repeat(64), { mode: 0o600 });
}

function recordOf({ home }: EmbeddedHost): Record<string, string> {
  return JSON.parse(readFileSync(join(home, "data/security.json"), "utf8")).settings;
}

test(
  "a start with an unprotected port or an ineffective security setting fails before it creates the directory",
  withEmbeddedHosts(async (a) => {
    await createSecrets(a);
    for (const [flags, message] of [
      [client, /client port 0.0.0.0:\d+ without TLS.*--insecure/s],
      [`${client} --cluster-key-file ~/key`, /client port .* without TLS/],
      [`${client} ${cert} --tls both`, /client port .* without TLS.*--tls required/s],
      [peer, /peer port .* without TLS/],
      [`${peer} ${cert} --tls both`, /peer port .* without TLS/],
      [`${peer} ${cert} --transport udp`, /peer port .* without a cluster key/],
      ["--client-certs required", /Cannot use --client-certs/],
      ["--client-certs required --insecure", /Cannot use --client-certs/],
      ["--tls required", /Cannot use --tls:/],
      [`${cert} --tls-san a`, /Cannot use --tls-san/],
      ["--audit-writes", /Cannot use --audit-writes/],
    ] as const) {
      const refusal = await a.refusal(`${flagsOf(a)} ${flags}`);
      expect([flags, refusal[0], refusal]).toEqual([flags, "2", expect.stringMatching(message)]);
    }
    await a.fails(`proa node start ${flagsOf(a)} ${client}`, 2, "without TLS");
    const options = { id: 1, servers: `1,${a.at}`, data: join(a.home, "data"), listenService: "0.0.0.0" };
    expect(await rejection(startNode(options))).toMatchObject({ code: "USAGE" });
    expect(existsSync(options.data)).toBe(false);

    await a.embed(`${flagsOf(a)} ${peer} --cluster-key-file ~/key`);
  }),
);

test(
  "--insecure keeps the other settings, and is remembered until the node has TLS",
  withEmbeddedHosts(async (a) => {
    await createSecrets(a);
    await a.embed(`${flagsOf(a)} --cluster-key-file ~/key --audit-log ~/audit --allowed-hosts kv`);
    const settings = { ...recordOf(a), listen_service: "0.0.0.0" };
    for (const flags of [`--existing ${client} --insecure`, "--insecure", "--existing", ""]) {
      await a.kill();
      await a.embed(`--data ~/data ${flags}`);
      expect([flags, recordOf(a)]).toEqual([flags, { ...settings, insecure: "true" }]);
    }
    await a.kill();
    writeFileSync(join(a.home, "node.toml"), "insecure = false");
    expect(await a.refusal("--data ~/data --config ~/node.toml")).toContain("without TLS");
    await a.embed(`--data ~/data --existing ${cert} --tls both`);
    await a.kill();
    await a.embed("--data ~/data --existing --tls required");
    await a.kill();
    expect(await a.refusal("--data ~/data --existing --tls both")).toContain("without TLS");
    await a.embed("--data ~/data --reset-settings --insecure", "http://");
    expect(recordOf(a)).toEqual({ "transport.kind": "tcp" });
  }),
);

test(
  "a start of 0.7.0 with --insecure is remembered",
  withEmbeddedHosts(async (a) => {
    await a.embed(flagsOf(a));
    await a.kill();
    const start = { version: 1, settings: { listen_service: "0.0.0.0" }, insecure: true };
    writeFileSync(join(a.home, "data/security.json"), JSON.stringify({ format: 1, settings: start.settings, start }));
    await a.embed("--data ~/data --existing");
    expect(recordOf(a)).toMatchObject({ insecure: "true" });
  }),
);

test(
  "a node on the network with optional certificates denies anonymous clients while users are disabled",
  withEmbeddedHosts(async (a) => {
    await createSecrets(a);
    const etcdPort = await freePort();
    await a.embed(`${flagsOf(a)} ${client} ${cert} --client-certs optional --etcd-port ${etcdPort}`);
    const [root, anonymous] = ["--cert tls/root.crt", "--ca tls/ca.crt"].map((flag) => `-e ${a.service} ${flag}`);
    const ca = join(a.home, "tls/ca.crt");
    await a.ok(`proa put a 1 ${root}`);
    expect((await a.run(`proa doctor ${root}`)).stdout).not.toContain("anyone who can reach");
    for (const command of ["put a 2", "get a", "backup save b", "user add root --no-password"])
      await a.fails(`proa ${command} ${anonymous}`, 8, "a client certificate is required");
    expect(await rejection(a.connect({ tls: { ca } }).put("a", "2"))).toMatchObject({ code: "UNAUTHORIZED" });
    const etcd = await etcdClient({ etcdPort, tls: { ca: readFileSync(ca, "utf8") }, space: "default" }, "gRPC");
    expect(String(await rejection(etcd.put("a", "2").finally(etcd.close)))).toContain("unauthenticated");

    await a.ok(`proa user add root:a-long-password ${root} && proa auth enable ${root}`);
    await a.ok(`proa put a 3 ${anonymous} --user root:a-long-password && proa auth disable ${root}`);
    await a.fails(`proa put a 4 ${anonymous}`, 8, "a client certificate is required");
    await a.kill();
    await a.embed("--data ~/data --existing --insecure");
    await a.ok(`proa put a 5 ${anonymous}`);
  }),
);

test(
  "a restored node serves the network only if its backup has a CA",
  withEmbeddedHosts(async (a, b) => {
    await a.embed(flagsOf(a));
    await a.ok(`proa backup save plain -e ${a.service}`);
    await a.kill();
    await a.embed(`--data ~/data --existing --init --client-certs required ${client}`, "cluster initialized");
    await a.ok("proa backup save secure");
    for (const name of ["plain", "secure"])
      await b.ok(`proa backup restore ${join(a.home, name)} --data ${name} --id 1 --servers 1,${b.at}`);
    expect(await b.refusal(`--data ~/plain --existing ${client}`)).toContain("without TLS");
    await b.embed(`--data ~/secure --existing --client-certs required ${client}`, "https://");
  }),
);

test(
  "a remembered setting without effect is dropped without the loss of TLS",
  withEmbeddedHosts(async (a) => {
    await createSecrets(a);
    await a.embed(`${flagsOf(a)} ${client} ${cert}`);
    await a.kill();
    const path = join(a.home, "data", "security.json");
    const stored = JSON.parse(readFileSync(path, "utf8")); // as 0.7.0 stores --audit-writes without an audit log
    for (const settings of [stored.settings, stored.start.settings]) settings["audit.writes"] = "true";
    writeFileSync(path, JSON.stringify(stored));
    const refusal = await a.refusal("--data ~/data --existing");
    expect(refusal).toContain("--reset-settings and the other flags");
    for (const flags of ["--reset-settings", "--existing"]) {
      await a.embed(`--data ~/data ${flags}`);
      expect(Object.keys(recordOf(a))).toContain("tls.cert");
      await a.kill();
    }
  }),
);

test(
  "a remembered --insecure admits anonymous TLS clients only until users are enabled",
  withEmbeddedHosts(async (a) => {
    await createSecrets(a);
    const [root, anonymous] = ["--cert tls/root.crt", "--ca tls/ca.crt"].map((flag) => `-e ${a.service} ${flag}`);
    const restart = async (flags = ""): Promise<void> => {
      await a.kill();
      await a.embed(`--data ~/data --existing ${flags}`);
    };
    const denied = () => a.fails(`proa put a 0 ${anonymous}`, 8, "a client certificate is required");
    await a.embed(`${flagsOf(a)} ${client} --insecure`);
    await restart(`${cert} --client-certs optional`);
    await a.ok(`proa put a 1 ${anonymous} && proa user add root --no-password ${root}`);
    await a.ok(`proa auth enable ${root} && proa auth disable ${root}`);
    await denied();
    await restart();
    await denied();

    // The next restart replays a period with users.
    await restart("--insecure");
    await a.ok(`proa auth enable ${root} && proa put a 2 ${root} && proa auth disable ${root}`);
    await a.ok(`proa put a 3 ${anonymous}`);
    await restart();
    await a.ok(`proa put a 4 ${anonymous} && proa auth enable ${root}`);

    await restart("--insecure");
    await restart();
    await a.ok(`proa auth disable ${root}`);
    await denied();
  }),
);

test(
  "the removal of insecure from the configuration file ends it, but a start without the file does not",
  withEmbeddedHosts(async (a) => {
    const write = (text: string): void =>
      writeFileSync(join(a.home, "node.toml"), `listen_client = "0.0.0.0"\n${text}`);
    const restart = async (flags: string): Promise<void> => {
      await a.kill();
      await a.embed(`--data ~/data ${flags}`);
    };
    write("insecure = true");
    await a.embed(`${flagsOf(a)} --config ~/node.toml`);
    await restart("--existing");
    await a.kill();
    write("");
    expect(await a.refusal("--data ~/data --existing")).toContain("without TLS");
    await restart("");
    await a.kill();
    expect(await a.refusal("--data ~/data --config ~/node.toml")).toContain("without TLS");
    for (const flags of ["--config ~/node.toml --insecure", "--existing", "--config ~/node.toml"]) await restart(flags);
  }),
);
