/** How a member of `proa etcd` starts, listens and logs. */
import { expect } from "bun:test";
import { createPublicKey, verify } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { as, proa, proaAsEtcd, type Site, siteTest } from "../helpers/etcd_site.ts";
import { faketimeArguments } from "../helpers/faketime.ts";

const members = [1, 2, 3];
const jwtFlag = "--auth-token=jwt,sign-method=ES256,priv-key=root.key,pub-key=root.crt,ttl=1h";

/** Calls the JSON gateway of a member. */
async function post(site: Site, member: number, path: string, body: object, token = ""): Promise<string> {
  const request = ["-H", `authorization: ${token}`, "-d", JSON.stringify(body)];
  return (await site.curl("-k", ...as("client"), ...request, `${site.clientUrl(member)}/v3/${path}`)).stdout;
}

/** Enables authentication, and returns a token of root. */
async function signIn(site: Site): Promise<string> {
  await site.etcdctl(1, "user", "add", "root:secret");
  await site.etcdctl(1, "auth", "enable");
  return JSON.parse(await post(site, 1, "auth/authenticate", { name: "root", password: "secret" })).token;
}

const putWith = (site: Site, member: number, token: string): Promise<string> =>
  post(site, member, "kv/put", { key: "eA==" }, token);

/** Returns a JWT that every member accepts. */
async function expectJwtToBeValid(site: Site): Promise<string> {
  const token = await signIn(site);
  const [head, claims, signature] = token.split(".");
  const key = { key: createPublicKey(readFileSync(site.path("root.crt"))), dsaEncoding: "ieee-p1363" } as const;
  expect(verify("sha256", Buffer.from(`${head}.${claims}`), key, Buffer.from(signature, "base64url"))).toBe(true);
  const decoded = JSON.parse(Buffer.from(claims, "base64url").toString());
  expect(Object.keys(decoded)).toEqual(["username", "revision", "proa_cluster", "exp"]);
  for (const member of members) expect(await putWith(site, member, token)).toContain("revision");
  const encode = (json: object): string => Buffer.from(JSON.stringify(json)).toString("base64url");
  const later = `${head}.${encode({ ...decoded, exp: 2 ** 40 })}.${signature}`;
  for (const altered of [later, `${encode({ alg: "none" })}.${claims}.`])
    expect(await putWith(site, 2, altered)).toContain("invalid auth token");
  return token;
}

siteTest(
  "members with --peer-auto-tls use only the ports of their flags and share a JWT, and a survivor forces a new cluster",
  async (site) => {
    const flags = (member: number): string[] => [
      ...site.identityFlags(member, members),
      ...[`--listen-peer-urls=${site.peerUrl(member)}`, `--listen-client-urls=${site.clientUrl(member)}`],
      ...["--peer-auto-tls", "--cert-file=server.crt", "--key-file=server.key", jwtFlag],
    ];
    const start = (member: number, ...more: string[]): void =>
      site.start(`m${member}`, [proaAsEtcd, ...flags(member), ...more]);
    for (const member of [1, 2]) start(member);
    await site.untilReady("m1");
    expect((await site.etcdctl(1, "member", "list")).split("\n")).toEqual([
      `1, started, m1, ${site.peerUrl(1)}, ${site.clientUrl(1)}, false`,
      `2, started, m2, ${site.peerUrl(2)}, ${site.clientUrl(2)}, false`,
      `3, started, m3, ${site.peerUrl(3)}, , false`,
      "",
    ]);
    start(3);
    await site.untilReady("m3");
    for (const member of members) {
      await site.etcdctl(member, "put", `k${member}`, "v");
      expect(await site.listening(`m${member}`)).toEqual([2379, 2380].map((port) => `${site.host(member)}:${port}`));
    }
    const ca = members.map((member) => readFileSync(site.path(`m${member}/fixtures/peer/cert.pem`), "utf8"));
    writeFileSync(site.path("peers.crt"), ca.join(""));
    const status = await site.run(proa, "cluster", "status", "-e", site.peerUrl(1), "--ca", "peers.crt");
    expect(status.match(/(leader|follower) .*:2380 .* ok$/gm)).toHaveLength(3);
    expect(readFileSync(`/proc/${site.children.get("m1")?.pid}/comm`, "utf8")).toBe("etcd\n");
    for (const line of site.log("m1").trim().split("\n"))
      expect(Object.keys(JSON.parse(line)).slice(0, 4)).toEqual(["level", "ts", "caller", "msg"]);

    const token = await expectJwtToBeValid(site);
    for (const member of members) await site.stop(`m${member}`);
    for (const starts of [2, 3]) {
      start(3, "--force-new-cluster");
      await site.untilReady("m3", starts);
      const keys = await site.etcdctl(3, "--user=root:secret", "get", "k", "--prefix", "--keys-only");
      expect(keys).toBe("k1\n\nk2\n\nk3\n\n");
      expect(await putWith(site, 3, token)).toContain("invalid auth token");
      await site.stop("m3");
    }
    expect(site.log("m3").match(/now a new cluster/g)).toHaveLength(1);
    expect(site.log("m3")).toContain("fencing tokens do not keep rising");
  },
);

siteTest("a member listens on Unix sockets, on port 0 and on IPv6, in a directory of a launcher", async (site) => {
  mkdirSync(site.path("m1/member"), { recursive: true });
  writeFileSync(site.path("m1/name"), "m1");
  const flags = [
    "--data-dir=m1",
    "--listen-peer-urls=http://localhost:0",
    "--cert-file=server.crt",
    "--key-file=server.key",
  ];
  flags.push("--listen-client-urls=unix://plain:0,unixs://secure:0", "--listen-metrics-urls=http://0.0.0.0:0");
  const read = ["-k", "-d", '{"key":"aw==","serializable":true}'];
  for (const starts of [1, 2]) {
    site.start("m1", [proaAsEtcd, ...flags]);
    await site.untilReady("m1", starts);
    await site.run("etcdctl", "--endpoints=unix://plain:0", "put", "k", `v${starts}`);
    const reads = [1, 2, 3, 4].map(() =>
      site.curl("--unix-socket", "secure:0", "https://localhost/v3/kv/range", ...read),
    );
    for (const { stdout } of await Promise.all(reads)) expect(stdout).toContain(btoa(`v${starts}`));
    const [, port] = [...site.log("m1").matchAll(/serving metrics.*:(\d+)"/g)].at(-1) ?? [];
    const hasIpv6 = readFileSync("/proc/net/if_inet6", "utf8").includes(" lo");
    for (const host of ["127.0.0.1", ...(hasIpv6 ? ["[::1]"] : [])])
      expect((await site.curl("-g", `http://${host}:${port}/health`)).stdout).toContain('"true"');
    expect(await site.run(proa, "node", "status", "--data", "m1")).toContain("leader");
    await site.stop("m1");
  }
});

siteTest("a file of a launcher that has a reserved name is named and kept", async (site) => {
  for (const name of ["lock", "node.json"]) {
    mkdirSync(site.path(name));
    writeFileSync(site.path(`${name}/${name}`), '{"mine":1}');
    const output = await site.run(proaAsEtcd, `--data-dir=${name}`).catch(String);
    expect(output).toContain(`${name} is not a file of proa`);
    expect(readFileSync(site.path(`${name}/${name}`), "utf8")).toBe('{"mine":1}');
  }
});

siteTest(
  "a token that is in use outlives its first lifetime and a restart",
  async (site) => {
    const flags = ["--client-cert-auth=false", "--auth-token-ttl=3600"];
    await site.startCluster(proaAsEtcd, [1], flags);
    const token = await signIn(site);
    for (const minutes of [40, 80]) {
      await site.stop("m1", "SIGTERM");
      const clock = [...faketimeArguments("libfaketimeMT.so.1"), `FAKETIME=+${minutes}m`];
      site.start("m1", ["env", ...clock, proaAsEtcd, ...site.flags(1, [1]), ...flags]);
      await site.untilHealthy(1);
      expect(await putWith(site, 1, token)).toContain("revision");
    }
  },
  ["faketime"],
);
