/** Snapshots that a real etcd wrote are restored, and etcdctl sees the same data in both stores. */
import { expect } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { readEtcdSnapshot } from "../../src/recovery/etcd_snapshot.ts";
import { CorruptError, ProaError } from "../../src/lib/errors.ts";
import { proa } from "../cli/in_process.ts";
import { proaAsEtcd, type Site, siteTest } from "../helpers/etcd_site.ts";

const longPassword = "ﬁ".repeat(24); // 72 bytes, which Unicode normalization would change

/** One member without TLS, of etcd or of proa. */
function storeIn(site: Site) {
  const urlOf = (port: number): string => `http://${site.host(1)}:${port}`;
  const flags = ["listen", "advertise"].map((verb) => `--${verb}-client-urls=${urlOf(2379)}`);
  flags.push(`--listen-peer-urls=${urlOf(2380)}`, `--listen-metrics-urls=${urlOf(2381)}`);
  const connection = [`--endpoints=${urlOf(2379)}`, "--dial-timeout=20s", "--command-timeout=20s"];
  return {
    async restart(program: string, data: string): Promise<void> {
      await site.stop("store", "SIGTERM");
      const fast = program === "etcd" ? ["--bcrypt-cost=4"] : [];
      site.start("store", [program, `--data-dir=${data}`, ...flags, ...fast]);
      await site.untilHealthy(1);
    },
    ctl: (...args: string[]) => site.run("etcdctl", ...connection, ...args),
    async post(path: string, body: object, token = "") {
      const request = { method: "POST", body: JSON.stringify(body), headers: token ? { authorization: token } : {} };
      return (await fetch(`${urlOf(2379)}/v3/${path}`, request)).json();
    },
    restore: (...args: string[]) => proa(["snapshot", "restore", ...args], { cwd: site.directory }),
  };
}

async function restoresHistory(site: Site): Promise<void> {
  const { restart, ctl, post, restore } = storeIn(site);
  const root = (...args) => ctl("--user=root:secret", ...args);
  const contents = async () => {
    const listings = [43, 45, 47, 0].map((rev) => root("get", "", "--prefix", `--rev=${rev}`, "-w=fields"));
    const others = [root("lease", "list"), root("role", "get", "app"), root("user", "get", "ada")];
    return (await Promise.all([...listings, ...others])).join("").replaceAll(/^"(ClusterID|MemberID|RaftTerm).*/gm, "");
  };
  await restart("etcd", "old");
  await fill(ctl, post);
  await root("snapshot", "save", "etcd.db");
  const before = await contents();

  const node = ["--id=1", `--servers=1,${site.host(1)}:2380,${site.host(1)}:3380`];
  const restored = await restore("etcd.db", ...node, "--data=a");
  expect(restored.stderr + restored.stdout).toContain("restored revision 49, 40 keys");
  await restart(proaAsEtcd, "a");
  expect(await contents()).toBe(before);
  expect(await root("get", "k", "--rev=42").catch(String)).toContain("compacted");
  expect(await ctl("--user=ada:wrong", "get", "app/1").catch(String)).toContain("authentication failed");
  expect(await ctl(`--user=ada:${longPassword}`, "get", "other").catch(String)).toContain("permission denied");
  expect(await ctl(`--user=ada:${longPassword}`, "get", "app/0", "--print-value-only")).toBe("again\n");
  await root("lease", "revoke", (await root("lease", "list")).split("\n")[1]);
  expect(await root("get", "leased")).toBe("");
  await root("snapshot", "save", "proa.db");

  const bumped = await restore("proa.db", ...node, "--data=b", "--bump-revision=1000", "--mark-compacted");
  expect(bumped.stdout).toContain("revision 1050");
  await restart(proaAsEtcd, "b");
  expect(await root("get", "k", "--rev=1049").catch(String)).toContain("compacted");
  expect(await root("put", "k", "v", "-w=fields")).toMatch(/"Revision" : \d{16}/); // the bump is a minimum

  const copied = ["old/member/snap/db", ...node, "--data=c"];
  expect((await restore(...copied)).stderr).toContain("--skip-hash-check");
  expect((await restore(...copied, "--skip-hash-check")).stdout).toContain("revision 49");
  const bytes = readFileSync(site.path("etcd.db"));
  writeFileSync(site.path("corrupt.db"), bytes.with(20_000, bytes[20_000] ^ 1));
  expect((await restore("corrupt.db", ...node, "--data=d")).stderr).toContain("does not match its checksum");
  expect(existsSync(site.path("d"))).toBe(false);
  expect(rejectedCorruptions(bytes)).toBeGreaterThan(10);
}

siteTest("an etcd snapshot is restored with its history, leases and users", restoresHistory, ["etcd"]);

/** Writes revisions 2 to 49, compacted at 43, with branch and overflow pages. */
async function fill(ctl, post) {
  for (let n = 0; n < 40; n++) await post("kv/put", { key: btoa(`app/${n}`), value: btoa("v".repeat(n * 150)) });
  const grant = async () => (await ctl("lease", "grant", "600")).split(" ")[1];
  const [live, ended] = [await grant(), await grant()];
  await ctl("put", "gone", "1", "--lease", ended);
  await ctl("del", "app/39");
  await ctl("compact", "43", "--physical");
  await ctl("put", "leased", "1", "--lease", live);
  await ctl("put", "app/1", "second");
  await ctl("del", "app/0");
  await ctl("lease", "revoke", ended);
  await ctl("put", "app/0", "again");
  await ctl("put", "leased", "2", "--lease", live);
  await ctl("role", "add", "app");
  await ctl("role", "grant-permission", "app", "read", "app/", "--prefix");
  await ctl("user", "add", `ada:${longPassword}`);
  await ctl("user", "grant-role", "ada", "app");
  await ctl("user", "add", "root:secret");
  await ctl("auth", "enable");
}

/** Corrupts bytes near the start of each page. Each result must be read or rejected, never crash the reader. */
function rejectedCorruptions(bytes) {
  let rejected = 0;
  const file = {
    size: bytes.length,
    read: ({ position, length }) => bytes.subarray(position, position + length),
    close() {},
  };
  for (let page = 0; page + 4096 < bytes.length; page += 4096) {
    for (let at = page + ((page / 4096) % 13); at < page + 130; at += 13) {
      bytes[at] ^= 0xff;
      try {
        readEtcdSnapshot(file, { skipHashCheck: true });
      } catch (error) {
        if (!(error instanceof CorruptError || error instanceof ProaError)) throw error;
        rejected++;
      }
      bytes[at] ^= 0xff;
    }
  }
  return rejected;
}

siteTest(
  "a restore keeps the users and roles that only etcd allows, and names the rest",
  async (site) => {
    const { restart, ctl, post, restore } = storeIn(site);
    const grant = (name, permType, key, end = "") =>
      post("auth/role/grant", { name, perm: { permType, key: btoa(key), range_end: btoa(end) } });
    await restart("etcd", "old");
    for (const name of ["root", "app, web", "wide", "\ufeffmarked"]) await post("auth/role/add", { name });
    await grant("app, web", "READ", "/app");
    for (const access of ["READ", "WRITE"]) await grant("app, web", access, "/app", "/apq");
    await grant("app, web", "READ", "/long", `/m${"x".repeat(70_000)}`);
    for (let number = 0; number < 1001; number++) await grant("wide", "READ", `/wide/${number}`);
    for (const [name, ...roles] of [
      ["root", "root"],
      ["system:node:a", "app, web", "wide"],
    ]) {
      await post("auth/user/add", { name, password: "secret" });
      for (const role of roles) await post("auth/user/grant", { user: name, role });
    }
    await post("auth/enable", {});
    const permissions = async () => {
      const signIn = async (name) => (await post("auth/authenticate", { name, password: "secret" })).token;
      const token = await signIn("system:node:a");
      const calls = ["/app/x", "/m", "/my", "/wide/1000", "/other"].flatMap((key) =>
        ["range", "put"].map((call) => [call, key]),
      );
      const allowed = [];
      for (const [call, key] of calls)
        if ((await post(`kv/${call}`, { key: btoa(key) }, token)).header) allowed.push(`${call} ${key}`);
      return [allowed, (await post("auth/role/list", {}, await signIn("root"))).roles.slice(0, 3)];
    };
    const before = await permissions();
    expect(before[0]).toEqual(["range /app/x", "put /app/x", "range /m", "range /wide/1000"]);
    await ctl("--user=root:secret", "snapshot", "save", "etcd.db");

    const { stderr } = await restore("etcd.db", "--data-dir=proa");
    expect(stderr).toContain('marked" is not restored');
    expect(stderr).toContain('the role "wide" can be deleted but not changed');
    await restart(proaAsEtcd, "proa");
    expect(await permissions()).toEqual(before);
  },
  ["etcd"],
);
