/**
 * A seeded operator adds, removes, replaces, moves, kills, restores and recovers under writes, and wipes each directory
 * as soon as proa allows it. OPERATOR_SEED and OPERATOR_STEPS select the run.
 */
import { expect, test } from "bun:test";
import { assert } from "../../src/lib/assert.ts";
import { seededRandom } from "../../src/lib/random.ts";
import { sleep } from "../../src/lib/async/sleep.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";
import { type Machine, OperatedCluster, serverList, Writer } from "./operated_cluster.ts";

const seed = Number(process.env["OPERATOR_SEED"] ?? 1);
const steps = Number(process.env["OPERATOR_STEPS"] ?? 16);
const spaces = ["a", "b"];
const kinds = ["add", "remove", "replace", "move", "move", "kill", "interruptRemoval", "restore", "recover"] as const;

class Operator {
  readonly writers: readonly Writer[];
  private readonly random = seededRandom(seed);
  private readonly pinned = new Map<string, readonly Machine[]>();
  private deck: (typeof kinds)[number][] = [];

  constructor(private readonly cluster: OperatedCluster) {
    this.writers = ["default", ...spaces].map((space) => new Writer(cluster, space));
  }

  async setUp(): Promise<void> {
    const { cluster } = this;
    for (const line of ["cert ca", "cert client root", "cert client app"]) await cluster.must(line);
    await this.found(() => Promise.resolve());
    const grants = this.writers.map(
      ({ space }) => `role grant app readwrite k --prefix --allow-unseparated-prefix --space ${space}`,
    );
    const users = ["role add app", ...grants, "user add app --role app", "user add root", "auth enable"];
    for (const line of [...spaces.map((name) => `space create ${name}`), ...users]) await cluster.must(line);
  }

  /** Draws without replacement, so that a short run has every kind of step. */
  nextStep(): (typeof kinds)[number] {
    const { length } = this.cluster.machines;
    if (length < 3) return "add";
    if (length > 4) return "remove";
    if (this.deck.length === 0) this.deck = this.shuffled(kinds);
    return this.deck.pop() ?? "kill";
  }

  async add(): Promise<void> {
    await this.change(`cluster promote ${(await this.addLearner()).id}`);
  }

  async remove(): Promise<void> {
    const victim = await this.evacuated();
    const removal = this.cluster.attempt(`cluster remove ${victim.id}`);
    // The node's own log may allow the wipe before the command does.
    let hasEnded = false;
    void removal.then(() => (hasEnded = true));
    const isTold = (): boolean => this.cluster.log(victim).includes("delete its directory");
    await until("the removal ends", () => Promise.resolve(hasEnded || isTold()));
    if (!isTold()) await this.change(`cluster remove ${victim.id}`, removal);
    await this.cluster.wipe(victim);
    await removal;
  }

  /** The leader crashes at some point of a removal, and the operator repeats the command. */
  async interruptRemoval(): Promise<void> {
    const { cluster } = this;
    const victim = await this.evacuated();
    const { leader } = JSON.parse(await cluster.must("cluster members --json")) as { leader: number };
    const first = cluster.attempt(`cluster remove ${victim.id}`);
    await sleep(this.random.integer(50, 400));
    const crashed = cluster.machines.find(({ id }) => id === leader) ?? victim;
    await cluster.kill(crashed);
    cluster.start(crashed);
    await this.change(`cluster remove ${victim.id}`, first);
    await cluster.wipe(victim);
  }

  /** A machine loses its disk, and another takes its place. */
  async replace(): Promise<void> {
    const { cluster } = this;
    const lost = await this.evacuated();
    await cluster.wipe(lost);
    await this.addLearner();
    const { attempts } = await this.change(`cluster set-voters ${cluster.machines.map(({ id }) => id).join()}`);
    if (attempts > 1) await this.change(`cluster remove ${lost.id}`);
  }

  async move(): Promise<void> {
    const voters = this.shuffled(this.cluster.machines).slice(0, this.random.integer(0, 3));
    await this.place(this.pick(spaces), voters);
  }

  async kill(): Promise<void> {
    const { cluster } = this;
    const victims = this.shuffled(cluster.machines).slice(0, this.random.integer(1, cluster.machines.length));
    await Promise.all(victims.map((machine) => cluster.kill(machine)));
    for (const machine of victims) cluster.start(machine);
  }

  /** A backup holds the writes that were acknowledged before it began. */
  async restore(): Promise<void> {
    const { cluster } = this;
    const counts = this.writers.map(({ acknowledged }) => acknowledged.length);
    await cluster.must("snapshot save backup");
    await Promise.all(cluster.machines.map((machine) => cluster.wipe(machine)));
    await this.rollBackTo(counts);
    await this.found(({ id, flags }) =>
      cluster.must(`snapshot restore backup --id ${id} --data n${id} ${flags.join(" ")}`),
    );
  }

  /** A recovery holds the writes that had reached the survivor. */
  async recover(): Promise<void> {
    const { cluster } = this;
    const survivor = this.pick(cluster.machines);
    for (const space of spaces) await this.place(space, []);
    const counts = this.writers.map(({ acknowledged }) => acknowledged.length);
    for (const { space } of this.writers)
      await cluster.must(`snapshot save /dev/null --space ${space} -e ${survivor.service}`);
    await Promise.all(cluster.machines.map((one) => (one === survivor ? cluster.kill(one) : cluster.wipe(one))));
    await this.rollBackTo(counts);
    const report: unknown = JSON.parse(await cluster.must(`node recover --data n${survivor.id} --yes --json`));
    expect(report).toMatchObject({ missing: [] });
    survivor.flags = ["--servers", serverList([survivor])];
    cluster.start(survivor);
  }

  async awaitReady(): Promise<void> {
    await Promise.all(this.cluster.endpoints.map((endpoint) => this.cluster.must(`wait ready -e ${endpoint}`)));
  }

  /** Repeats a change whose outcome is unknown (exit 4), as the manual says. */
  private async change(
    line: string,
    first = this.cluster.attempt(line),
  ): Promise<{ stdout: string; attempts: number }> {
    let last = await first;
    let attempts = 1;
    for (; last.status === 4 && attempts < 3; attempts++) last = await this.cluster.attempt(line);
    if (!last.stderr.includes("already as requested")) expect({ line, ...last }).toMatchObject({ status: 0 });
    return { stdout: last.stdout, attempts };
  }

  private async found(prepare: (machine: Machine) => Promise<unknown>): Promise<void> {
    const { cluster } = this;
    for (let count = 0; count < 3; count++) await cluster.newMachine();
    for (const machine of cluster.machines) machine.flags = ["--servers", serverList(cluster.machines)];
    await Promise.all(cluster.machines.map(prepare));
    for (const machine of cluster.machines) cluster.start(machine);
    await this.awaitReady();
  }

  /** Half of the new nodes crash at some point while they join. */
  private async addLearner(): Promise<Machine> {
    const { cluster, random } = this;
    const machine = await cluster.newMachine();
    await cluster.must(`cluster add ${machine.id} ${machine.replicate} ${machine.service} --learner`);
    cluster.start(machine);
    if (random.next() < 0.5) return machine;
    await sleep(random.integer(100, 900));
    await cluster.kill(machine);
    cluster.start(machine);
    return machine;
  }

  /** Picks a machine, and moves the spaces that name it to one other machine. */
  private async evacuated(): Promise<Machine> {
    const victim = this.pick(this.cluster.machines);
    const others = this.cluster.machines.filter((machine) => machine !== victim);
    for (const [space, voters] of this.pinned)
      if (voters.includes(victim)) await this.place(space, [this.pick(others)]);
    return victim;
  }

  private async place(space: string, voters: readonly Machine[]): Promise<void> {
    const ids = voters.length === 0 ? "all" : voters.map(({ id }) => id).join();
    const { stdout } = await this.change(`space set ${space} --voters ${ids} --json`);
    expect(stdout).not.toContain("moving");
    this.pinned.set(space, voters);
  }

  private async rollBackTo(counts: readonly number[]): Promise<void> {
    this.pinned.clear();
    for (const [at, writer] of this.writers.entries()) {
      await writer.stop();
      writer.acknowledged.length = counts[at] ?? 0;
    }
  }

  private shuffled<T>(items: readonly T[]): T[] {
    const ranked = items.map((item) => ({ item, rank: this.random.next() }));
    return ranked.sort((a, b) => a.rank - b.rank).map(({ item }) => item);
  }

  private pick<T>(items: readonly T[]): T {
    const [item] = this.shuffled(items);
    assert(item !== undefined, "nothing to pick from");
    return item;
  }
}

test(
  `${steps} operator steps with seed ${seed} lose no acknowledged write`,
  () =>
    inTempDirectory(async (directory) => {
      const cluster = new OperatedCluster(directory);
      const operator = new Operator(cluster);
      const { writers } = operator;
      const history: string[] = [];
      try {
        await operator.setUp();
        while (history.length < steps) {
          const step = operator.nextStep();
          history.push(step);
          if (history.length % 10 === 0) console.log(`step ${history.length} of ${steps}`);
          for (const writer of writers) writer.start();
          await operator[step]();
          await operator.awaitReady();
          await Promise.all(writers.map((writer) => writer.stop().then(() => writer.verify())));
          for (const machine of cluster.machines)
            expect(cluster.log(machine)).not.toMatch(/rolled back|alarm \w+ raised/);
        }
        const counts = writers.map(({ acknowledged }) => acknowledged.length);
        console.log(`verified ${counts.join(" + ")} acknowledged writes`);
        expect(Math.min(...counts)).toBeGreaterThan(steps);
      } catch (error) {
        console.error(`step ${history.length} failed: ${history.slice(-30).join(" ")}`);
        for (const line of ["cluster status", "space ls"]) console.error((await cluster.attempt(line)).stdout);
        for (const machine of cluster.machines)
          console.error(`--- node ${machine.id}\n${cluster.log(machine).slice(-1500)}`);
        throw error;
      } finally {
        await Promise.all([...cluster.machines.map((one) => cluster.kill(one)), ...writers.map((one) => one.stop())]);
      }
    }),
  600_000 + steps * 20_000,
);
