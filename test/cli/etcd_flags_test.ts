/** The translation of etcd's flags, variables and configuration file. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { flagNamed } from "../../cli/commands/etcd/flag_names.ts";
import { initialClusterOf } from "../../cli/commands/etcd/initial_cluster.ts";
import { clientTlsOf, peerTlsOf } from "../../cli/commands/etcd/security.ts";
import { readFlags } from "../../cli/commands/etcd/sources.ts";
import { retentionOf, tuningOf } from "../../cli/commands/etcd/tuning.ts";
import { listenersOf } from "../../cli/commands/etcd/urls.ts";
import { formatServers } from "../../src/api/server_list.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";

const read = (line: string, env = {}): ReturnType<typeof readFlags> => readFlags(line.split(" "), env);
const reason = missing(["etcd"]);

test.skipIf(reason !== null)(`every flag of the installed etcd is known${leftOut(reason)}`, async () => {
  const { stdout, stderr } = await run("etcd", ["--help"]);
  const names = (stdout + stderr).match(/(?<=^ {2}--)[\w-]+/gm) ?? [];
  expect(names.length).toBeGreaterThan(70);
  expect(names.filter((name) => flagNamed(name) === null)).toEqual([]);
});

test("flags override variables, and unused settings are reported", async () => {
  const flags = await read(
    "-max-txn-ops 8 --max-txn-ops 7 --pre-vote --experimental-watch-progress-notify-interval=1m30s",
    {
      ETCD_MAX_TXN_OPS: "9",
      ETCD_AUTH_TOKEN_TTL: "60\r",
      ETCD_QUOTA_BACKEND_BYTES: "",
      ETCD_PORT: "tcp://127.0.0.1:2379",
    },
  );
  expect(tuningOf(flags)).toMatchObject({ etcdMaxTxnOps: 7, etcdProgressInterval: 90_000, etcdTokenTtl: 60_000 });
  expect(flags.unused).toEqual(["ETCD_MAX_TXN_OPS", "ETCD_PORT", "--pre-vote"]);
  expect(retentionOf(await read("--auto-compaction-retention=2"))).toEqual({ ms: 7_200_000 });
  expect(retentionOf(await read("--auto-compaction-retention=2 --auto-compaction-mode=revision"))).toEqual({
    revisions: 2,
  });
  expect(await read("--client-cert-auht").catch(String)).toContain("no flag");
  expect(await read("--client-cert-auth false").catch(String)).toContain("not a valid flag");
});

test("a configuration file replaces the flags, in any encoding", () =>
  inTempDirectory(async (directory) => {
    const path = join(directory, "etcd.yaml");
    const text =
      "\uFEFFcors:\r\nwatch-progress-notify-interval: 5000000000\r\npeer-transport-security:\r\n  allowed-cn: [a, b]\r\n";
    for (const encoding of ["utf8", "utf16le"] as const) {
      writeFileSync(path, text, encoding);
      const flags = await readFlags(["--config-file", path, "--name=a"], {});
      expect(tuningOf(flags).etcdProgressInterval).toBe(5000);
      expect(flags.list("peer-cert-allowed-cn", String)).toEqual(["a", "b"]);
      expect([flags.text("name"), flags.unused]).toEqual([undefined, ["--name"]]);
    }
    const invalid = { "a: [": "not valid YAML", "ETCD_NAME=a": "not a YAML mapping", [`${text}  ca: x`]: "security" };
    for (const [content, message] of Object.entries(invalid)) {
      writeFileSync(path, content);
      expect(await readFlags(["--config-file", path], {}).catch(String)).toContain(message);
    }
  }));

test("members on one host get distinct service ports, whatever the order of the list", async () => {
  const members = ["a=http://localhost:2380", "b=http://127.0.0.1:3380", "c=http://[::1]:65000"];
  for (const list of [members, members.toReversed()]) {
    const { self, servers } = initialClusterOf(await read(`--name b --initial-cluster ${list.join()}`), {});
    expect(self.id).toBe(2);
    expect(formatServers(servers)).toBe(
      "1,localhost:2380,localhost:3480;2,127.0.0.1:3380,127.0.0.1:4380;3,[::1]:65000,[::1]:64000",
    );
  }
});

test("URLs with the same address share a listener", async () => {
  expect(listenersOf(await read("--listen-client-urls=http://localhost:1,https://127.0.0.1:1/,"))).toEqual([
    { host: "127.0.0.1", port: 1, http: true, https: true, serves: "all" },
  ]);
});

test("TLS versions and cipher suites restrict the handshakes of clients and peers", async () => {
  for (const [flag, handshake] of Object.entries({
    "--tls-min-version=TLS1.3": { minVersion: "TLSv1.3" },
    "--tls-max-version=TLS1.2": { maxVersion: "TLSv1.2" },
    "--cipher-suites=TLS_AES_128_GCM_SHA256": { minVersion: "TLSv1.3" },
    "--cipher-suites=TLS_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA": { ciphers: "ECDHE-RSA-AES128-SHA" },
  }))
    for (const tlsOf of [clientTlsOf, peerTlsOf]) {
      const { restrictions } = await tlsOf(await read(`--auto-tls --peer-auto-tls ${flag}`));
      expect(restrictions?.handshake).toEqual({ minVersion: "TLSv1.2", maxVersion: "TLSv1.3", ...handshake });
    }
});

test("a peer certificate is verified with a CA, and authenticates no user without a CA", async () => {
  const files = "--peer-cert-file=a --peer-key-file=b --peer-auto-tls";
  for (const [line, ...expected] of [
    ["--peer-auto-tls", "optional", true, false],
    [files, "optional", false, false],
    [`${files} --peer-trusted-ca-file=c --peer-client-cert-auth=false`, "required", false, true],
  ] as const) {
    const { clientCertificates, isUnverified = false, restrictions } = await peerTlsOf(await read(line));
    expect([clientCertificates, isUnverified, restrictions?.authenticatesUser]).toEqual(expected);
  }
  expect(await peerTlsOf(await read(`${files} --peer-client-cert-auth`)).catch(String)).toContain("trusted-ca-file");
});
