/** Snapshots that a real etcd wrote are restored, and etcdctl sees the same data in both stores. */
import { expect, test } from "bun:test";
import { spawn } from "../helpers/child_process.ts";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readEtcdSnapshot } from "../../src/recovery/etcd_snapshot.ts";
import { CorruptError, ProaError } from "../../src/lib/errors.ts";
import { proa as inProcess } from "../cli/in_process.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { withSite, proa, proaAsEtcd } from "../helpers/etcd_site.ts";

const reason = missing(["etcd", "etcdctl"]);
const longPassword = "ﬁ".repeat(24); // 72 bytes, which Unicode normalization would change

test.skipIf(reason !== null)(`an etcd snapshot is restored with its history, leases and users${leftOut(reason)}`, () =>
  inTempDirectory(async (cwd) => {
    const [port, peer, service] = await freePorts(3);
    const url = `http://127.0.0.1:${port}`;
    const attempt = (...args) =>
      run("etcdctl", ["--endpoints", url, "--dial-timeout=20s", "--command-timeout=20s", ...args], { cwd });
    const ctl = async (...args) => {
      const { status, stdout, stderr } = await attempt(...args);
      expect(status === 0 ? "" : stderr).toBe("");
      return stdout;
    };
    const root = (...args) => ctl("--user=root:secret", ...args);
    const serving = async (program, args, body) => {
      const child = spawn(program, args, { cwd, stdio: "ignore" });
      const exited = once(child, "exit");
      try {
        await until("the store serves", () =>
          fetch(`${url}/health`).then(
            ({ ok }) => ok,
            () => false,
          ),
        );
        return await body();
      } finally {
        child.kill();
        await exited;
      }
    };
    const contents = async () => {
      const listings = [43, 45, 47, 0].map((rev) => root("get", "", "--prefix", `--rev=${rev}`, "-w=fields"));
      const others = [root("lease", "list"), root("role", "get", "app"), root("user", "get", "ada")];
      return (await Promise.all([...listings, ...others]))
        .join("")
        .replaceAll(/^"(ClusterID|MemberID|RaftTerm).*/gm, "");
    };

    const urls = [
      "--listen-client-urls",
      url,
      "--advertise-client-urls",
      url,
      `--listen-peer-urls=http://127.0.0.1:${peer}`,
    ];
    const before = await serving("etcd", ["--data-dir=etcd", "--bcrypt-cost=4", ...urls], async () => {
      await fill(ctl, url);
      await root("snapshot", "save", "etcd.db");
      return contents();
    });

    const node = (data) => ["--id=1", `--servers=1,127.0.0.1:${peer},127.0.0.1:${service}`, `--data=${data}`];
    const restore = (file, data, ...flags) =>
      inProcess(["snapshot", "restore", file, ...node(data), ...flags], { cwd });
    const start = (data) => ["node", "start", ...node(data), `--etcd-port=${port}`];
    const restored = await restore("etcd.db", "a");
    expect(restored.stderr + restored.stdout).toContain("restored revision 49, 40 keys");
    await serving(proaBinary(), start("a"), async () => {
      expect(await contents()).toBe(before);
      expect((await attempt("--user=root:secret", "get", "k", "--rev=42")).stderr).toContain("compacted");
      expect((await attempt("--user=ada:wrong", "get", "app/1")).stderr).toContain("authentication failed");
      expect((await attempt(`--user=ada:${longPassword}`, "get", "other")).stderr).toContain("permission denied");
      expect(await ctl(`--user=ada:${longPassword}`, "get", "app/0", "--print-value-only")).toBe("again\n");
      await root("lease", "revoke", (await root("lease", "list")).split("\n")[1]);
      expect(await root("get", "leased")).toBe("");
      await root("snapshot", "save", "proa.db");
    });

    expect((await restore("proa.db", "b", "--bump-revision=1000", "--mark-compacted")).stdout).toContain(
      "revision 1050",
    );
    await serving(proaBinary(), start("b"), async () => {
      expect((await attempt("--user=root:secret", "get", "k", "--rev=1049")).stderr).toContain("compacted");
      expect(await root("put", "k", "v", "-w=fields")).toContain('"Revision" : 1051');
    });

    expect((await restore("etcd/member/snap/db", "c")).stderr).toContain("--skip-hash-check");
    expect((await restore("etcd/member/snap/db", "c", "--skip-hash-check")).stdout).toContain("revision 49");
    const bytes = readFileSync(join(cwd, "etcd.db"));
    writeFileSync(join(cwd, "corrupt.db"), bytes.with(20_000, bytes[20_000] ^ 1));
    expect((await restore("corrupt.db", "d")).stderr).toContain("does not match its checksum");
    expect(existsSync(join(cwd, "d"))).toBe(false);
    expect(rejectedCorruptions(bytes)).toBeGreaterThan(10);
  }),
);

/** Writes revisions 2 to 49, compacted at 43, with branch and overflow pages. */
async function fill(ctl, url) {
  for (let n = 0; n < 40; n++) {
    const body = JSON.stringify({ key: btoa(`app/${n}`), value: btoa("v".repeat(n * 150)) });
    expect((await fetch(`${url}/v3/kv/put`, { method: "POST", body })).status).toBe(200);
  }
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

test.skipIf(reason !== null)(
  `a restore keeps the users and roles that only etcd allows, and names the rest${leftOut(reason)}`,
  () =>
    withSite(async (site) => {
      const url = `http://${site.host(1)}:2379`;
      const flags = [
        `--listen-client-urls=${url}`,
        `--advertise-client-urls=${url}`,
        `--listen-peer-urls=http://${site.host(1)}:2380`,
      ];
      const post = async (path, body, token = "") => {
        const response = await fetch(`${url}/v3/${path}`, {
          method: "POST",
          body: JSON.stringify(body),
          headers: token ? { authorization: token } : {},
        });
        return response.json();
      };
      const start = async (...command) => {
        site.start("store", [...command, ...flags]);
        await until("the store serves", async () => (await fetch(`${url}/health`).catch(() => null))?.ok);
      };
      const grant = (name, permType, key, end = "") =>
        post("auth/role/grant", { name, perm: { permType, key: btoa(key), range_end: btoa(end) } });
      await start("etcd", "--data-dir=old", "--bcrypt-cost=4", "--unsafe-no-fsync");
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
      await site.run("etcdctl", `--endpoints=${url}`, "--user=root:secret", "snapshot", "save", "etcd.db");
      await site.stop("store");

      const { stderr } = await site.attempt(proa, "snapshot", "restore", "etcd.db", "--data-dir=proa");
      expect(stderr).toContain('marked" is not restored');
      expect(stderr).toContain('the role "wide" can be deleted but not changed');
      await start(proaAsEtcd, "--data-dir=proa");
      expect(await permissions()).toEqual(before);
    }),
);
