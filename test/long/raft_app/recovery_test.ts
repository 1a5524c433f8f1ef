/** Backup, restore, recovery and comparison of replicas, as calls and through the commands of the store. */
import { expect, test } from "bun:test";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { hashReplicas } from "../../../cli/commands/doctor/examination.ts";
import { HttpClient } from "../../../src/client/http/client.ts";
import { type Platform, systemPlatform } from "../../../src/runtime/platform.ts";
import { recoverReplica, type Replica, restoreReplica } from "../../../src/raft_library.ts";
import { proa } from "../../cli/in_process.ts";
import { proa as executable } from "../../cli/proa.ts";
import { Journal, StableJournal } from "../../raft_app/journal.ts";
import { variants } from "../../helpers/all_setups.ts";
import { errorOf, nodeCertificate, patient, withReplicas } from "../../raft_app/replicas.ts";

const lines = Array.from({ length: 12 }, (_, n) => `line ${n}`);
const fileOf = (name: string): string => fileURLToPath(new URL(`../../released/${name}`, import.meta.url));

async function fill(replica: Replica): Promise<void> {
  for (const line of lines) await replica.propose(line, { ...patient, requestId: line });
}

/** The replica has all lines, remembers their request ids, and accepts a new command. */
async function expectWhole(replica: Replica): Promise<void> {
  expect(await replica.read(0, { consistency: "stale" })).toEqual(lines);
  expect(await replica.propose("line 11", { ...patient, requestId: "line 11" })).toMatchObject({ sequence: 12 });
  expect(await replica.propose("new", patient)).toMatchObject({ status: "applied", sequence: 13 });
}

async function succeed(...args: string[]): Promise<string> {
  const { status, stdout, stderr } = await (args.includes("--ca") ? executable : proa)([...args, "--timeout", "30s"]);
  if (status !== 0) throw new Error(`proa ${args.join(" ")} exited with ${status}: ${stderr}`);
  return stdout;
}

for (const snapshotEntries of variants([5], { extended: [1000] }))
  test(`a survivor is recovered and grows again, with a snapshot every ${snapshotEntries} entries`, () =>
    withReplicas(2, async (start, list, directory) => {
      const old = await Promise.all([1, 2].map((id) => start(id, { snapshotEntries })));
      await fill(old[0]);
      const data = join(directory, "1");
      expect(await errorOf(recoverReplica({ data }))).toContain("another process holds it");
      for (const replica of old) await replica.stop();
      const { servers, sequence } = await recoverReplica({ data });
      expect([servers, sequence]).toEqual([list[0], 12]);
      const survivor = await start(1, { servers, snapshotEntries });
      await expectWhole(survivor);
      const added = await start(3, { servers: list[2], join: [survivor.service] });
      await survivor.addLearner(list[2], patient);
      expect((await survivor.promote(3, patient)).voters).toEqual([1, 3]);
      expect(await added.read(0, patient)).toEqual([...lines, "new"]);
    }));

test("a backup from a follower is restored to a new cluster", () =>
  withReplicas(2, async (start, list, directory) => {
    const options = { machine: () => new StableJournal(), cluster: "jobs" };
    const old = await Promise.all([1, 2].map((id) => start(id, options)));
    await old[0].transferLeadership(1, patient);
    await fill(old[0]);
    const file = join(directory, "backup");
    expect((await old[1].backup(file, patient)).sequence).toBe(12);
    expect(await errorOf(old[1].backup(join(directory, "missing", "backup")))).toContain("ENOENT");
    for (const replica of old) await replica.stop();
    expect(await errorOf(old[1].backup(file))).toContain("stopped");
    expect(readdirSync(directory).sort()).toEqual(["1", "2", "backup"]);
    const servers = list.slice(0, 2).join(";");
    const dataOf = (id: number): string => join(directory, `new-${id}`);
    for (const id of [1, 2])
      expect(await restoreReplica({ file, id, servers, data: dataOf(id) })).toEqual({ sequence: 12 });
    const restored = await Promise.all([1, 2].map((id) => start(id, { ...options, data: dataOf(id) })));
    await expectWhole(restored[1]);
    const ofStore = { file: fileOf("backup_with_spaces.snapshot"), id: 1, servers, data: dataOf(3) };
    expect(await errorOf(restoreReplica(ofStore))).toContain("backup of the key-value store");
  }));

test("the backup of a replica that has just restarted holds the commands that it missed", () =>
  withReplicas(3, async (start, _, directory) => {
    const [first, , third] = await Promise.all([1, 2, 3].map((id) => start(id)));
    await third.stop();
    await fill(first);
    const restarted = await start(3);
    expect((await restarted.backup(join(directory, "backup"), patient)).sequence).toBe(12);
  }));

test("the commands of the store save, describe, restore and recover a replica with TLS", () =>
  withReplicas(1, async (start, [servers], directory) => {
    const tls = await nodeCertificate(directory);
    const [online, offline, data] = ["online", "offline", "1"].map((name) => join(directory, name));
    const replica = await start(1, { tls });
    await fill(replica);
    const connection = ["-e", replica.service, "--ca", tls.ca, "--cert", tls.cert, "--key", tls.key];
    expect(await succeed("snapshot", "save", online, ...connection)).toContain("saved 12 commands");
    await replica.stop();
    expect(await succeed("snapshot", "save", offline, "--data", data)).toContain("saved 12 commands");
    let lastTerm = 1e15;
    for (const file of [online, offline]) {
      expect(await succeed("snapshot", "info", file)).toContain("12, of a proa/raft replica");
      const restore = ["snapshot", "restore", file, "--id", "1", "--servers", servers, "--data", `${file}.data`];
      expect(await errorOf(succeed(...restore, "--bump-revision", "5"))).toContain("omit the options");
      expect(await succeed(...restore)).toContain("restored 12 commands");
      await using restored = await start(1, { data: `${file}.data` });
      await expectWhole(restored);
      expect(restored.status().term).toBeGreaterThan(lastTerm);
      lastTerm = restored.status().term;
    }
    expect(await succeed("node", "recover", "--data", data, "--yes")).toContain(`servers: "${servers}"`);
    const recovered = await start(1);
    await expectWhole(recovered);
    expect(recovered.status().term).toBeGreaterThan(lastTerm);
  }));

test("the sample of a replica's backup is restored", () =>
  withReplicas(1, async (start, [servers], directory) => {
    await restoreReplica({ file: fileOf("replica_backup.snapshot"), id: 1, servers, data: join(directory, "1") });
    await expectWhole(await start(1));
  }));

test("the sample of codec.json selects the conversions of version 0.2.0", () =>
  withReplicas(1, async (start, _servers, directory) => {
    await (await start(1)).stop();
    writeFileSync(join(directory, "1", "codec.json"), '{"format":1,"exact_values":false}\n');
    const { service } = await start(1);
    expect((await (await fetch(`http://${service}/v1/status`)).json()).exact_values).toBe(false);
  }));

test("doctor names the replica whose code has diverged", () =>
  withReplicas(3, async (start) => {
    class Diverged extends Journal {
      override apply = (line: string): number => this.lines.push(line.toLowerCase());
    }
    const [one] = await Promise.all([start(1), start(2), start(3, { machine: () => new Diverged() })]);
    const findings = async (): Promise<{ name: string; severity: string }[]> => {
      const { stdout } = await proa(["doctor", "--json", "-e", one.service, "--timeout", "30s"]);
      return JSON.parse(stdout).findings.filter(({ name }: { name: string }) => name === "replicas");
    };
    await fill(one);
    expect(await findings()).toEqual([]);
    await one.propose("UPPER", patient);
    expect(await findings()).toMatchObject([{ severity: "critical", nodes: [3] }]);
  }));

test("under writes, doctor compares the replicas at an index that lies ahead of them", () =>
  withReplicas(2, async (start) => {
    const [one, two] = await Promise.all([start(1), start(2)]);
    // The log grows before each request to replica 1, and then up to the requested index.
    const fetch: Platform["fetch"] = async (url, request) => {
      const { host, searchParams } = new URL(url);
      if (host !== one.service) return systemPlatform.fetch(url, request);
      await one.propose("before", patient);
      const response = systemPlatform.fetch(url, request);
      while (one.status().applied_index < Number(searchParams.get("index"))) await one.propose("during", patient);
      return response;
    };
    const deadline = performance.now() + patient.timeoutMs;
    const client = new HttpClient({ endpoints: [one.service], deadline, platform: { ...systemPlatform, fetch } });
    const hashes = await hashReplicas(
      client,
      new Map([one, two].map(({ service }, at) => [at + 1, service])),
      deadline,
    );
    expect(hashes).toEqual([1, 2].map((id) => ({ ...hashes[0], id, hash: String(hashes[0].hash) })));
  }));
