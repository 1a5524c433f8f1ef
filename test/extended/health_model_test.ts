/**
 * Stages random faults on real processes and compares every verdict with a real put and a linearizable get.
 * HEALTH_SEED and HEALTH_STEPS select another or a longer run.
 */
import process from "node:process";
import { expect, test } from "bun:test";
import { clusterView } from "../../src/api/cluster_view.ts";
import { survey } from "../../cli/client/survey.ts";
import { HttpClient } from "../../src/client/http/client.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { ensureSecret, writeFaults } from "../../src/demo/fault_files.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

const seed = Number(process.env["HEALTH_SEED"] ?? 1);
const steps = Number(process.env["HEALTH_STEPS"] ?? 8);
const votersOf = { default: [1, 2, 3], pair: [2, 3], solo: [1] };
const faults = ["killed", "isolated", "full", "paused"] as const;
type Fault = (typeof faults)[number];

class Stage {
  readonly faults = new Map<number, Fault>();

  constructor(
    readonly cluster: ProcessCluster,
    private readonly directory: string,
    private readonly programs: Record<number, readonly string[]>,
  ) {}

  /** The nodes that run and can reach each other. */
  get connected(): readonly number[] {
    return this.cluster.ids.filter((id) => (this.faults.get(id) ?? "full") === "full");
  }

  /** Heals the node if it has a fault, and otherwise gives it `next`. */
  async toggle(id: number, next: Fault): Promise<void> {
    const { cluster } = this;
    const fault = this.faults.get(id) ?? next;
    const heals = this.faults.delete(id);
    if (!heals) this.faults.set(id, fault);
    if (fault === "paused") cluster[heals ? "resume" : "pause"](id);
    if (fault === "killed" || fault === "full") await cluster.kill(id);
    if (fault === "full" || (fault === "killed" && heals)) {
      this.programs[id] = ["env", ...(heals ? [] : ["PROA_MEMORY_LIMIT=1MiB"]), proaBinary()];
      cluster.start(id);
      await until("the node responds", async () => (await cluster.status(id)) !== null);
    }
    const isolated = cluster.ids.filter((node) => this.faults.get(node) === "isolated");
    const links = cluster.ids.flatMap((from) => cluster.ids.map((to) => ({ from, to })));
    const cut = links.filter(({ from, to }) => from !== to && (isolated.includes(from) || isolated.includes(to)));
    writeFaults(
      this.directory,
      cut.map((link) => ({ ...link, cut: true, delayMs: 0, jitterMs: 0, drop: 0 })),
    );
    const order = { method: "POST", headers: { "x-proa-secret": ensureSecret(this.directory) } };
    for (const node of [...this.connected, ...isolated])
      expect((await fetch(`http://${cluster.endpoint(node)}/v1/faults`, order)).status).toBe(200);
  }
}

/** Waits for the verdict without waking the space, and only then sends the requests. */
async function compare({ cluster, faults: staged, connected }: Stage, space: string, voters: readonly number[]) {
  const up = voters.filter((id) => connected.includes(id));
  const reads = up.length > voters.length / 2;
  const writes = reads && !up.some((id) => staged.get(id) === "full");
  const endpoint = cluster.endpoint(connected[0] ?? 0);
  const situation = `${space} with ${JSON.stringify([...staged])}`;
  const succeeds = async (path: string, init: RequestInit = {}): Promise<boolean> => {
    const headers = { "x-proa-timeout-ms": reads ? "10000" : "300" };
    return (await fetch(`http://${endpoint}/v1/spaces/${space}/${path}`, { ...init, headers })).ok;
  };
  const look = async (name: string) => {
    const client = new HttpClient({
      endpoints: [endpoint],
      deadline: performance.now() + 10_000,
      space: name,
      trace: () => undefined,
    });
    return clusterView(await survey(client, [endpoint]), name);
  };
  // An isolated sole voter still serves its own clients, so only the view from the other nodes is checked.
  const isSplit = voters.length === 1 && staged.get(voters[0] ?? 0) === "isolated";
  await until(`the verdict on ${situation}`, async () => {
    const [own, whole] = await Promise.all([look(space), look("default")]);
    const promisesWrites = own.health === "healthy" || own.health === "degraded";
    const promisesReads = promisesWrites || own.health === "read_only";
    const isListed = whole.unavailable_spaces.includes(space);
    return (
      (whole.health === "healthy") === (staged.size === 0) &&
      (isSplit || (promisesReads === reads && promisesWrites === writes)) &&
      (space === "default" || (isSplit && whole.leader === null) || isListed !== reads) &&
      (await succeeds("readyz")) === reads
    );
  });
  const real = await Promise.all([succeeds("kv/k"), succeeds("kv/k", { method: "PUT", body: "v" })]);
  expect([situation, ...real]).toEqual([situation, reads, writes]);
}

test(
  `health verdicts match real requests under random faults (seed ${seed})`,
  () =>
    inTempDirectory(async (directory) => {
      const programs = {};
      ensureSecret(directory);
      const cluster = await ProcessCluster.start(3, ["--allow-faults", directory], { programs });
      await withLogs(cluster, async () => {
        for (const [space, voters] of Object.entries(votersOf)) {
          if (space !== "default") await cluster.proa(["space", "create", space, "--voters", voters.join()]);
          expect((await cluster.proa(["put", "--space", space, "k", "v"])).status).toBe(0);
        }
        const random = seededRandom(seed);
        const pick = <T>(items: readonly T[]): T => items[Math.floor(random.next() * items.length)] as T;
        const stage = new Stage(cluster, directory, programs);
        for (let step = 0; step < steps; step++) {
          await stage.toggle(pick(stage.faults.size < 2 ? cluster.ids : [...stage.faults.keys()]), pick(faults));
          await Promise.all(Object.entries(votersOf).map(([space, voters]) => compare(stage, space, voters)));
        }
      }).finally(() => cluster.stop());
    }),
  600_000 + 30_000 * steps,
);
