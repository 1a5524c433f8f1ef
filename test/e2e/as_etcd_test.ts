/** The executable under the name etcd, used by etcdctl and curl. */
import { expect } from "bun:test";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { proa, proaAsEtcd, type Site, siteTest, as } from "../helpers/etcd_site.ts";
import { until } from "../helpers/until.ts";

const range = ["-d", '{"key":"aw=="}'];
const get = async (site: Site, ...args: string[]): Promise<string> => (await site.curl("-k", ...args)).stdout;

siteTest("a cluster with separate CAs and users grows by member add, and a member moves", async (site) => {
  const allowed = "--peer-cert-allowed-cn=peer";
  await site.startCluster(proaAsEtcd, [1], [allowed]);
  await site.etcdctl(1, "put", "k", "secret");
  expect(site.log("m1").match(/without effect.*/g)).toEqual([expect.stringContaining("initial-corrupt-check")]);

  const service = `${site.host(1)}:2380/v1/kv/k`;
  expect(await get(site, `http://${service}`)).toContain("UNAUTHORIZED");
  for (const identity of [[], as("client"), as("other-peer"), as("peer-client-only")])
    expect(await get(site, `https://${service}`, ...identity)).toContain("UNAUTHORIZED");
  expect(await get(site, `https://${service}`, ...as("peer"))).toContain("secret");
  for (const identity of [[], as("peer")])
    expect(await get(site, `${site.clientUrl(1)}/v3/kv/range`, ...range, ...identity)).toContain("certificate");
  expect(await get(site, `http://${site.host(1)}:2381/v3/kv/range`, ...range)).toContain("404");
  const status = ["cluster", "status", "-e", `https://${site.host(1)}:2380`, "--ca", "peer-ca.crt", ...as("peer")];
  expect(await site.run(proa, ...status)).toContain("leader");
  const watch = [`${site.clientUrl(1)}/v3/watch`, "-d", '{"create_request":{"key":"aw=="}}'];
  site.start("watch", ["curl", "-sk", "--noproxy", "*", ...as("client"), ...watch]);
  for (const count of [1, 0]) {
    const line = `\netcd_debugging_mvcc_watcher_total ${count}\n`;
    await until(`${count} watches are counted`, async () => (await site.probe(1, "/metrics")).includes(line));
    await site.stop("watch");
  }
  const plainGrpc = await site.attempt("etcdctl", `--endpoints=${site.host(1)}:2381`, "get", "k");
  expect(plainGrpc.stderr).toContain("Unimplemented");

  await site.etcdctl(1, "user", "add", "root", "--no-password");
  await site.etcdctl(1, "auth", "enable");
  const root = (member: number, ...args: string[]): Promise<string> => site.etcdctl(member, ...as("root"), ...args);
  const joining = [
    ...site.flags(2, [2, 1]),
    allowed,
    "--quota-backend-bytes=7000000",
    "--initial-cluster-state",
    "existing",
  ];
  expect((await site.attempt(proaAsEtcd, ...joining)).stderr).toContain("etcdctl member add m2");
  await root(1, "member", "add", "m2", `--peer-urls=${site.peerUrl(2)}`);
  site.start("m2", [proaAsEtcd, ...joining]);
  await until("the member votes", async () => (await site.probe(2, "/readyz")) === "ok\n");
  await root(2, "put", "k", "forwarded");
  expect(await root(2, "member", "list")).toContain(`started, m2, ${site.peerUrl(2)}, ${site.clientUrl(2)}, false`);

  const metrics = await site.probe(2, "/metrics");
  const put = 'grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1\n';
  for (const line of [
    "etcd_server_has_leader 1\n",
    "etcd_server_quota_backend_bytes 7000000\n",
    "etcd_network_snapshot_send_inflights_total 0\n",
    "etcd_network_snapshot_receive_inflights_total 0\n",
    "etcd_server_proposals_failed_total 0\n",
    `grpc_server_started_total{${put}`,
    `grpc_server_handled_total{grpc_code="OK",${put}`,
    `grpc_server_handling_seconds_count{${put}`,
  ])
    expect(metrics).toContain(`\n${line}`);
  expect(metrics).toMatch(/^etcd_server_client_requests_total\{client_api_version="3\.\d",type="unary"\} [1-9]/m);
  expect(metrics).toMatch(/^etcd_network_client_grpc_sent_bytes_total [1-9]/m);

  await root(1, "member", "update", "2", `--peer-urls=${site.peerUrl(3)}`);
  expect(await site.stop("m2", "SIGTERM")).toBe(0);
  site.start("m2", [proaAsEtcd, ...site.flags(3, [1, 3]), allowed, "--name=m2", "--data-dir=m2"]);
  await site.untilHealthy(3);
  expect(await root(3, "get", "k")).toBe("k\nforwarded\n");
});

siteTest("client restrictions hold on every port", async (site) => {
  writeFileSync(site.path("ca.conf"), "[ca]\ndefault_ca=ca\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=1\n");
  writeFileSync(site.path("index"), "");
  const ca = (...args: string[]): Promise<string> =>
    site.run("openssl", "ca", "-config", "ca.conf", "-cert", "client-ca.crt", "-keyfile", "client-ca.key", ...args);
  await ca("-gencrl", "-out", "client.crl");
  const peer = `http://${site.host(1)}:2380`;
  await site.startCluster(
    proaAsEtcd,
    [1],
    [
      ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`, `--initial-cluster=m1=${peer}`],
      `--listen-client-urls=${site.clientUrl(1)},${site.clientUrl(2)}`,
      ...["--client-cert-auth=false", "--client-crl-file=client.crl", `--client-cert-allowed-hostname=${site.host(4)}`],
      ...["--tls-max-version=TLS1.2", "--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"],
    ],
  );
  await site.etcdctl(2, "put", "k", "secret");
  await ca("-revoke", "client.crt");
  await ca("-gencrl", "-out", "client.crl");
  const request = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=nameless"];
  const files = ["-CA", "client-ca.crt", "-CAkey", "client-ca.key", "-keyout", "nameless.key", "-out", "nameless.crt"];
  await site.run("openssl", "req", "-x509", ...request, ...files);
  const reads = [[`${site.clientUrl(1)}/v3/kv/range`, ...range], [`https://${site.host(1)}:2380/v1/kv/k`]];
  for (const read of reads) {
    expect(await get(site, ...read, ...as("root"))).toMatch(/secret|c2VjcmV0/);
    expect(await get(site, ...read)).toContain("certificate");
    expect(await get(site, ...read, ...as("client"))).toContain("is revoked");
    expect(await get(site, ...read, ...as("nameless"))).toContain("allowed host name");
    for (const handshake of [["--tlsv1.3"], ["--ciphers", "ECDHE-ECDSA-AES128-GCM-SHA256"]])
      expect((await site.curl("-k", ...read, ...as("root"), ...handshake)).status).toBe(35);
  }
  await site.etcdctl(1, ...as("root"), "user", "add", "root", "--no-password");
  await site.etcdctl(1, ...as("root"), "auth", "enable");
  // Without --client-cert-auth, a common name is not a user.
  for (const read of reads) expect(await get(site, ...read, ...as("root"))).toMatch(/user name is empty|UNAUTHORIZED/);
});

siteTest(
  "a YAML file configures auto-tls and compaction, and a snapshot is restored with etcdutl's flags",
  async (site) => {
    const lines = [
      `listen-client-urls: ${site.clientUrl(1)}`,
      `listen-peer-urls: http://${site.host(1)}:2380`,
      `listen-metrics-urls: http://${site.host(1)}:2381`,
      "auto-compaction-retention: 200ms",
      "max-request-bytes: 33554432",
      "log-outputs: [file.log]",
      "client-transport-security:",
      "  auto-tls: true",
    ];
    writeFileSync(site.path("etcd.yaml"), lines.join("\n"));
    site.start("m1", [proa, "etcd"], { env: { ETCD_CONFIG_FILE: "etcd.yaml" } });
    await site.untilHealthy(1);
    expect(site.log("file")).toContain("--max-request-bytes is lowered");
    const ca = "--cacert=default.etcd/fixtures/client/cert.pem";
    for (const value of ["old", "new"]) await site.etcdctl(1, ca, "put", "k", value);
    const old = [`${site.clientUrl(1)}/v3/kv/range`, "-d", '{"key":"aw==","revision":2}'];
    await until("the history is compacted", async () => (await get(site, ...old)).includes("compacted"));
    await site.etcdctl(1, ca, "snapshot", "save", "backup.db");

    mkdirSync(site.path("old/member/wal"), { recursive: true });
    for (const command of ["etcd --data-dir", "node start --data", "snapshot restore backup.db --data-dir"])
      expect((await site.attempt(proa, ...command.split(" "), "old")).stderr).toContain("etcdctl snapshot save");
    expect(readdirSync(site.path("old"), { recursive: true })).toEqual(["member", "member/wal"]);

    // The defaults name localhost:2380, but the member starts at the addresses of its own flags.
    await site.run(proa, "snapshot", "restore", "backup.db", "--data-dir=m2");
    expect(() => mkdirSync(site.path("m2/member/snap"), { recursive: true })).toThrow("ENOTDIR");
    await site.startCluster(proaAsEtcd, [2]);
    // Storing the address is a change of members, and a second change is rejected while it is in progress.
    await until("the member has stored its address", () => site.log("m2").includes("has stored this node's address"));
    await site.etcdctl(2, "member", "add", "m3", `--peer-urls=${site.peerUrl(3)}`);
    site.start("m3", [proaAsEtcd, ...site.flags(3, [2, 3]), "--initial-cluster-state=existing"]);
    await until("the member votes", async () => (await site.probe(3, "/readyz")) === "ok\n");
    await site.stop("m3");
    await site.startCluster(proaAsEtcd, [3]);
    expect(await site.etcdctl(3, "get", "k")).toBe("k\nnew\n");
  },
);

siteTest("a restart drops protections only with PROA_INSECURE, and etcd cannot use the directory", async (site) => {
  expect(await site.run(proaAsEtcd, "--version")).toMatch(/^etcd Version: 3\.6\.\d+\n/);
  const overlap = `--listen-client-urls=${site.clientUrl(1)},${site.peerUrl(1)}`;
  expect((await site.attempt(proaAsEtcd, ...site.flags(1, [1]), overlap)).stderr).toContain("must not overlap");
  expect(readdirSync(site.directory)).not.toContain("m1");

  const names = ["--peer-cert-allowed-cn=peer", `--client-cert-allowed-hostname=${site.host(4)}`];
  await site.startCluster(proaAsEtcd, [1], names);
  await site.stop("m1");
  const plain = ["--data-dir=m1", `--listen-client-urls=http://${site.host(1)}:2379`];
  plain.push(`--listen-peer-urls=http://${site.host(1)}:2380`, `--listen-metrics-urls=http://${site.host(1)}:2381`);
  const { status, stderr } = await site.attempt(proaAsEtcd, ...plain);
  const dropped = "client TLS, client certificates, client names, peer TLS, peer certificates, peer names\n";
  expect([status, stderr]).toEqual([2, expect.stringContaining(dropped)]);
  for (const env of [{ PROA_INSECURE: "true" }, {}]) {
    site.start("m1", [proaAsEtcd, ...plain], { env });
    await site.untilHealthy(1);
    await site.stop("m1");
  }

  const createEtcdData = (): unknown => mkdirSync(site.path("m1/member/snap"), { recursive: true });
  expect(createEtcdData).toThrow("ENOTDIR");
  const recovered = await site.run(proa, "node", "recover", "--data=m1", "--yes");
  expect(recovered).toContain("proa etcd --initial-cluster-state existing --data-dir m1");
  expect(createEtcdData).toThrow("ENOTDIR");
  rmSync(site.path("m1/member"));
  createEtcdData();
  expect((await site.attempt(proaAsEtcd, ...plain)).stderr).toContain("data of both proa and etcd");
});

siteTest("a member that lost its data is refused, and a removed member exits", async (site) => {
  const members = [1, 2, 3];
  await site.startCluster(proaAsEtcd, members);
  await until("member 3 replicates", () => site.etcdctl(3, "put", "k", "v").then(Boolean, () => false));
  const duplicate = await site.attempt(proaAsEtcd, ...site.flags(3, members), "--data-dir=copy");
  expect(duplicate.stderr).toContain("has already been bootstrapped");
  await site.stop("m3");
  rmSync(site.path("m3"), { recursive: true });
  // With another token the member computes another cluster ID, as it does in every restored cluster.
  const { stderr } = await site.attempt(proaAsEtcd, ...site.flags(3, members), "--initial-cluster-token=other");
  expect(stderr).toContain("etcdctl member remove 3");
  expect(readdirSync(site.directory)).not.toContain("m3");
  const sameCluster = await site.attempt(proaAsEtcd, ...site.flags(3, members));
  expect(sameCluster.stderr).toMatch(/another data directory.*\nhint: .*etcdctl member remove 3/);

  for (const member of [1, 2]) await site.untilHealthy(member);
  await site.etcdctl(1, "member", "remove", "3");
  expect(await site.etcdctl(2, "member", "remove", "2")).toContain("removed");
  await until("the member exits", () => Promise.resolve(site.children.get("m2")?.exitCode === 0));
  expect(site.log("m2")).toContain("has left the cluster");
  await site.untilHealthy(1);
});
