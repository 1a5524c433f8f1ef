/** Snapshots that a real etcd wrote are restored, and etcdctl sees the same data in both stores. */
import { expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readEtcdSnapshot } from "../../src/recovery/etcd_snapshot.ts";
import { CorruptError, ProaError } from "../../src/lib/errors.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePorts } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";

const reason = missing(["etcd", "etcdctl"]);
const longPassword = "ﬁ".repeat(24); // 72 bytes, which Unicode normalization would change

test.skipIf(reason !== null)(
  `an etcd snapshot is restored with its history, leases and users${leftOut(reason)}`,
  () =>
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
        run(proaBinary(), ["snapshot", "restore", file, ...node(data), ...flags], { cwd });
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
  120_000,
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
  const file = { size: bytes.length, read: ({ position, length }) => bytes.subarray(position, position + length) };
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
