/** One table of startup rules, tested against all four entry points. */
import { describe, expect, test } from "bun:test";
import { spawn } from "../../helpers/child_process.ts";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { startNode } from "../../../src/mod.ts";
import { startReplica } from "../../../src/raft_library.ts";
import { proa } from "../../cli/proa.ts";
import { proaBinary } from "../../helpers/binary.ts";
import { freePorts } from "../../helpers/free_port.ts";
import { inTempDirectory } from "../../helpers/temp_directory.ts";
import { localNode, TestAuthority } from "../../net/tls/certificates.ts";
import { silentLogger } from "../../../src/lib/logger.ts";

interface Start {
  /** Holds the data directory `data`, and serves as the home directory. */
  readonly home: string;
  readonly ports: readonly number[];
  readonly existing?: boolean;
  readonly tls?: boolean;
  readonly insecure?: boolean;
  /** Drops TLS and the cluster key. */
  readonly drops?: boolean;
  readonly clusterKeyFile?: string;
}

type Stop = () => Promise<unknown>;

const material = await (await TestAuthority.make()).issue("node", localNode);
const serversOf = ({ ports: [peer, service] }: Start): string => `1,127.0.0.1:${peer},127.0.0.1:${service}`;

const entryPoints: Record<string, (start: Start) => Promise<Stop>> = {
  "proa node start": (start) =>
    spawnNode(start, [
      ...["node", "start", "--id", "1", "--data", "data"],
      ...(start.existing ? ["--existing"] : []),
      ...(start.drops ? ["--reset-settings"] : []),
      ...(start.tls ? ["--cert", "cert", "--key", "key", "--ca", "ca"] : []),
    ]),
  "proa etcd": (start) => {
    const peer = `${start.tls ? "https" : "http"}://127.0.0.1:${start.ports[0]}`;
    return spawnNode(start, [
      ...["etcd", "--data-dir=data", `--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`],
      ...["listen", "advertise"].map((verb) => `--${verb}-client-urls=http://127.0.0.1:${start.ports[2]}`),
      ...(start.existing ? ["--initial-cluster-state=existing"] : []),
      ...(start.tls ? ["--peer-cert-file=cert", "--peer-key-file=key", "--peer-trusted-ca-file=ca"] : []),
    ]);
  },
  startNode: async (start) => {
    const node = await startNode(libraryOptions(start));
    return () => node.stop();
  },
  startReplica: async (start) => {
    const machine = { apply: () => null, query: () => null, snapshot: () => null, restore: () => undefined };
    const replica = await startReplica({ ...libraryOptions(start), machine: () => machine });
    return () => replica.stop();
  },
};

function libraryOptions(start: Start) {
  const { home, existing = false, insecure = false, clusterKeyFile } = start;
  const tls = { ca: join(home, "ca"), cert: join(home, "cert"), key: join(home, "key") };
  const options = { id: 1, servers: serversOf(start), data: join(home, "data"), existing, insecure };
  if (start.drops) return { ...options, tls: null, clusterKeyFile: null };
  return { ...options, ...(start.tls && { tls }), ...(clusterKeyFile && { clusterKeyFile }) };
}

/** Rejects with the output of a node that exits before it serves. */
function spawnNode(start: Start, args: readonly string[]): Promise<Stop> {
  const env = {
    HOME: start.home,
    PROA_SERVERS: serversOf(start),
    PROA_INSECURE: String(start.insecure ?? false),
    PROA_CLUSTER_KEY_FILE: start.clusterKeyFile,
  };
  const child = spawn(proaBinary(), args, { cwd: start.home, env });
  const closed = once(child, "close");
  let log = "";
  return new Promise((resolve, reject) => {
    void closed.then(() => reject(new Error(log)));
    child.stderr.on("data", (text) => {
      log += String(text);
      if (log.includes(" serving ")) resolve(() => (child.kill("SIGKILL"), closed));
    });
  });
}

function withHome(body: (start: Start) => Promise<void>): () => Promise<void> {
  return () =>
    inTempDirectory(async (home) => {
      for (const name of ["ca", "cert", "key"] as const)
        writeFileSync(join(home, name), material[name] ?? "", { mode: 0o600 });
      await body({ home, ports: await freePorts(3) });
    });
}

async function servesPlainHttp({ ports }: Start): Promise<boolean> {
  return (await fetch(`http://127.0.0.1:${ports[1]}/api/status`, { headers: { connection: "close" } })).ok;
}

const securityOf = ({ home }: Start): string => readFileSync(join(home, "data/security.json"), "utf8");

test(
  "a restore records the security settings of the node's configuration, and a start reports a certificate for another host",
  withHome(async (options) => {
    const { home } = options;
    const source = await startNode({ ...libraryOptions(options), data: join(home, "source") });
    const saved = proa(["snapshot", "save", join(home, "backup"), "-e", source.service, "--timeout", "30s"]);
    await saved.finally(() => source.stop());
    writeFileSync(
      join(home, "node.toml"),
      `id = 1\nservers = "${serversOf(options)}"\ndata = "data"\ntls.cert = "cert"\ntls.key = "key"\ntls.ca = "ca"`,
    );
    await proa(["snapshot", "restore", join(home, "backup"), "--config", join(home, "node.toml")]);
    const lines: string[] = [];
    const logger = { ...silentLogger, log: (_: unknown, message: string) => void lines.push(message) };
    const servers = serversOf(options).replaceAll("127.0.0.1", "127.0.0.2");
    await (await startNode({ ...libraryOptions({ ...options, existing: true }), servers, logger })).stop();
    expect(lines).toContain("the certificate is not valid for this node's address");
    expect(lines.join()).toContain("serving https://");
  }),
);

describe.each(Object.entries(entryPoints))("%s", (name, start) => {
  const startAndStop = async (options: Start): Promise<unknown> => (await start(options))();

  test.each([
    ["an interrupted restore", "restore.incomplete", "backup restore was interrupted"],
    ["the data of etcd", "member/wal/0000000000000000-0000000000000000.wal", "etcd"],
  ])("rejects a directory with %s, and leaves it unchanged", (_, file, message) =>
    withHome(async (options) => {
      const data = join(options.home, "data");
      mkdirSync(join(data, file, ".."), { recursive: true });
      writeFileSync(join(data, file), "");
      await expect(startAndStop(options)).rejects.toThrow(message);
      expect(readdirSync(data)).toEqual(file.split("/").slice(0, 1));
    })(),
  );

  test(
    "never creates a cluster when told that the node exists, and never shares a directory",
    withHome(async (options) => {
      await expect(startAndStop({ ...options, existing: true })).rejects.toThrow(/no node in|volume/);
      expect(existsSync(join(options.home, "data"))).toBe(false);
      const stop = await start(options);
      await expect(startAndStop({ ...options, existing: true }).finally(stop)).rejects.toThrow(
        "another process holds it",
      );
    }),
  );

  test(
    "keeps the recorded TLS and cluster key until a start that drops them succeeds",
    withHome(async (options) => {
      const clusterKeyFile = join(options.home, "cluster.key");
      writeFileSync(clusterKeyFile, "0123456789abcdef".repeat(4), { mode: 0o600 });
      await startAndStop({ ...options, tls: true, clusterKeyFile });
      const recorded = securityOf(options);
      // etcd's URLs state the scheme, so its flags cannot inherit TLS.
      if (name === "proa etcd") await expect(startAndStop(options)).rejects.toThrow("peer TLS");
      const stopSecure = await start({
        ...options,
        existing: true,
        tls: name === "proa etcd",
        insecure: name !== "proa etcd",
      });
      expect(await servesPlainHttp(options).finally(stopSecure)).toBe(false);
      expect(securityOf(options)).toContain(clusterKeyFile);

      const busy = createServer().listen(options.ports[1], "127.0.0.1");
      await once(busy, "listening");
      const files = readdirSync(options.home);
      const failed = startAndStop({ ...options, insecure: true, drops: true }).finally(() =>
        once(busy.close(), "close"),
      );
      await expect(failed).rejects.toThrow("in use");
      expect([securityOf(options), readdirSync(options.home)]).toEqual([recorded, files]);

      const stopPlain = await start({ ...options, insecure: true, drops: true });
      expect(await servesPlainHttp(options).finally(stopPlain)).toBe(true);
      expect(securityOf(options)).not.toMatch(/tls\.cert|cluster_key_file/);
    }),
  );
});
