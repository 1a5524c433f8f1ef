/** Runs the data directories or the backup of a sample in test/released, in the test's process and on free ports. */
import { expect } from "bun:test";
import { statSync } from "node:fs";
import { join } from "node:path";
import { splitWords } from "../../cli/input/shell_words.ts";
import { namesIn } from "../../src/storage/mod.ts";
import { floorLevel } from "../../src/wire/level.ts";
import { proa } from "../cli/in_process.ts";
import { freePorts } from "../helpers/free_port.ts";
import type { Finished } from "../helpers/run.ts";
import { exportedKeys, isSince, type SampledRelease, samplePath, unpackSample } from "../helpers/samples.ts";
import { EmbeddedCluster } from "./embedded_cluster.ts";
import { type Place, withLogs } from "./process_cluster.ts";

export interface Sample {
  /** An archive of data directories, or a backup, which is restored for every node. */
  readonly file: string;
  /** The data directories of nodes 1, 2 and so on. Default: n1, n2 and n3. */
  readonly directories?: readonly string[];
  /** The name of the cluster. Default: `proa`. */
  readonly name?: string;
  /** The file with the key of an encrypted backup. */
  readonly identity?: string;
  /** As `name:password`, if authentication is on. */
  readonly user?: string | undefined;
}

/** The cluster with users and spaces that every release has stored. */
export function staticSample(release: SampledRelease): Sample {
  const user = isSince(release, "0.2.0") ? "root:sample-root" : undefined;
  return { file: `${release}/nodes.tar.gz`, name: "released", user };
}

/** 0.6.0 founded it, and 0.7.0 ran it at level 8. */
export const unraisedSample: Sample = {
  file: "0.7.0/unraised.tar.gz",
  name: "unraised",
  directories: ["u1", "u2", "u3"],
};

export class SampleCluster extends EmbeddedCluster {
  private sample: Sample;

  /** No node runs yet. */
  static async prepare(sample: Sample, place: Place): Promise<SampleCluster> {
    const { directories = ["n1", "n2", "n3"], name = "proa" } = sample;
    const free = await freePorts(2 * directories.length);
    const ports = new Map(directories.map((_, at) => [at + 1, { replicate: free[2 * at], service: free[2 * at + 1] }]));
    const flags = ["--cluster", name, "--election-timeout", "500ms", "--heartbeat", "100ms"];
    const cluster = new SampleCluster(ports, flags, place);
    cluster.sample = { ...sample, directories, name };
    return cluster;
  }

  async fill(): Promise<void> {
    const { file, name, identity } = this.sample;
    if (file.endsWith(".tar.gz")) return unpackSample(file, this.directory);
    const restore = `backup restore '${samplePath(file)}' --cluster ${name} --servers '${this.servers}'`;
    const key = identity === undefined ? "" : `--identity '${samplePath(identity)}'`;
    for (const id of this.ids) await this.exits(0, `${restore} ${key} --id ${id} --data '${this.data(id)}'`);
  }

  override data(id: number): string {
    return join(this.directory, this.sample.directories[id - 1]);
  }

  override fetch(id: number, path: string, init: RequestInit = {}): Promise<Response> {
    const { user } = this.sample;
    const headers = { ...(user && { Authorization: `Basic ${btoa(user)}` }), ...init.headers };
    return super.fetch(id, path, { ...init, headers, keepalive: false });
  }

  override proa(args: string | readonly string[], { endpoints = this.endpoints, stdin = "" } = {}): Promise<Finished> {
    const env = { PROA_TIMEOUT: "30s", PROA_ENDPOINTS: endpoints, PROA_USER: this.sample.user };
    return proa(typeof args === "string" ? splitWords(args) : args, { env, cwd: this.directory, stdin });
  }

  /** The stdout of a command that must succeed. */
  async output(line: string, ids = this.ids): Promise<string> {
    const endpoints = ids.map((id) => this.endpoint(id)).join();
    const { status, stdout, stderr } = await this.proa(line, { endpoints });
    expect(status, `${line}\n${stderr}`).toBe(0);
    return stdout.trim();
  }

  async json(line: string, ids = this.ids) {
    return JSON.parse(await this.output(`${line} --json`, ids));
  }

  async read(path: string, id = 1): Promise<string> {
    return (await this.fetch(id, path)).text();
  }

  /** The keys of an export through node `id`. */
  async keysOn(id: number, space = "default"): Promise<readonly string[]> {
    return exportedKeys(await this.output(`kv export --space ${space}`, [id]));
  }

  /** The keys and values in the replica of node `id`, which that node reads without its peers. */
  async replicaOn(id: number, space = "default") {
    const page = JSON.parse(await this.read(`/v1/spaces/${space}/kv?consistency=stale`, id));
    expect(page).toMatchObject({ more: false });
    return page.kvs;
  }

  /** The voters of each space. */
  async spaces(ids = this.ids): Promise<ReadonlyMap<string, readonly number[]>> {
    const { spaces } = await this.json("space ls", ids);
    return new Map(spaces.map(({ name, voters }) => [name, voters]));
  }

  /** Starts all nodes, and waits until they have reached the floor. */
  async startAll(): Promise<void> {
    for (const id of this.ids) this.start(id);
    await this.untilAtFloor();
  }

  /** Sends no write, so that nothing but the nodes themselves can raise the level. */
  async untilAtFloor(ids = this.ids): Promise<void> {
    const isAtFloor = (status): boolean => status?.level.agreed >= floorLevel;
    await this.untilDone(`the feature level has reached ${floorLevel}`, (statuses) => statuses.every(isAtFloor), ids);
    await this.leader(ids);
  }

  /** Waits until node `id` has replaced the snapshots that hold large values by checkpoints, which only refer to them. */
  async untilCheckpointed(id: number): Promise<void> {
    const folder = join(this.data(id), "snapshots");
    const isSmall = (name: string): boolean => statSync(join(folder, name), { throwIfNoEntry: false })?.size < 30_000;
    await this.untilDone(`node ${id} has only checkpoints`, () => namesIn(folder).every(isSmall), [id]);
  }

  /** Waits until the replicas of every space have applied their logs, and have the same state hash. Compares their values too. */
  async untilEqual(ids = this.ids): Promise<void> {
    for (const [space, voters] of await this.spaces(ids)) {
      const replicas = ids.filter((id) => voters.includes(id));
      const isEqual = async (): Promise<boolean> => {
        const statuses = await Promise.all(
          replicas.map(async (id) => JSON.parse(await this.read(`/v1/spaces/${space}/status`, id))),
        );
        const hash = statuses[0].state_hash;
        return statuses.every((each) => hash && each.state_hash === hash && each.applied_index === each.last_index);
      };
      await this.untilDone(`the replicas of ${space} are equal`, isEqual, replicas);
      const [first, ...others] = await Promise.all(replicas.map((id) => this.replicaOn(id, space)));
      for (const other of others) expect(other).toEqual(first);
    }
  }
}

type Body = (cluster: SampleCluster) => Promise<void>;

/** Runs `body` with the data of `sample`, before any node has started. */
export async function withStoppedSample(sample: Sample, body: Body, place: Place = {}): Promise<void> {
  const cluster = await SampleCluster.prepare(sample, place);
  await withLogs(cluster, async () => {
    await cluster.fill();
    await body(cluster);
  }).finally(() => cluster.stop());
}

/** Runs `body` once all nodes of `sample` have reached the floor by themselves, and are equal. */
export function withSample(sample: Sample, body: Body): Promise<void> {
  return withStoppedSample(sample, async (cluster) => {
    await cluster.startAll();
    await cluster.untilEqual();
    await body(cluster);
  });
}
