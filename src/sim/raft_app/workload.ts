/** Clients that propose and read on random replicas, and check each outcome against the committed commands. */
import { isDeepStrictEqual } from "node:util";
import type { MachineNode, Outcome } from "../../raft_app/mod.ts";
import { happens, waitMs } from "../run/random_draws.ts";
import { show } from "./checker.ts";
import type { SimulateOptions, SimulationRandom } from "./types.ts";
import type { World } from "./world.ts";

const pauseMs = 40;

export class ReplicaWorkload {
  /** Commands that have not been proposed yet. */
  unsent = 0;
  /** Commands without a final outcome. */
  pending = 0;
  reads = 0;
  readonly invalid: string[] = [];
  /** Commands that certainly reached `apply`, and commands that may have. */
  private certain = 0;
  private uncertain = 0;
  private requestIds = 0;
  /** The latest sequence number that any client has observed. */
  private observed = 0;

  constructor(
    private readonly world: World,
    private readonly options: SimulateOptions,
    private readonly random: SimulationRandom,
  ) {}

  /** Schedules `count` commands, some of them in bursts, with a read beside each. */
  add(count: number): void {
    const { random } = this;
    this.unsent += count;
    this.pending += count;
    for (let left = count, atMs = 0; left > 0; left--) {
      if (happens(random, 0.7)) atMs += waitMs(random, pauseMs);
      this.onAnyNode(atMs, (node) => {
        this.unsent--;
        this.propose(
          node,
          this.options.command(random),
          happens(random, 0.5) ? `request-${++this.requestIds}` : undefined,
        );
      });
      this.onAnyNode(atMs, (node) => this.read(node));
    }
  }

  /** No acknowledged command was lost, and none was applied twice or despite a refusal. */
  checkCounts(): void {
    const { checker } = this.world;
    const { length } = checker.steps;
    if (length < this.certain || length > this.certain + this.uncertain)
      checker.fail(
        "replication",
        `${length} commands were applied, but ${this.certain} were confirmed and ${this.uncertain} unknown`,
      );
  }

  private onAnyNode(delayMs: number, action: (node: MachineNode) => void): void {
    this.world.timeline.after(delayMs, () => {
      const { node } = this.random.pick(this.world.hosts);
      if (node === null) this.onAnyNode(pauseMs, action);
      else action(node);
    });
  }

  private propose(node: MachineNode, command: unknown, requestId: string | undefined, mayBeApplied = false): void {
    const floor = mayBeApplied ? 0 : this.observed;
    node.propose(command, { requestId, timeoutMs: this.random.pick([200, 5000]) }, (outcome) => {
      this.world.trace.note(node.id, () => `n${node.id} ${show(command)}: ${show(outcome)}`);
      const end = outcome.status === "notApplied" ? outcome.reason : outcome.status;
      const isUncertain = mayBeApplied || end === "unknown";
      if (outcome.status === "applied") this.checkApplied(outcome, floor);
      else if (end === "invalid") this.invalid.push(outcome.message);
      else if (end !== "rejected" && (requestId !== undefined || !isUncertain))
        return this.onAnyNode(pauseMs, (next) => this.propose(next, command, requestId, isUncertain));
      if (end === "applied" || end === "rejected") this.certain++;
      else if (isUncertain) this.uncertain++;
      this.pending--;
    });
  }

  private checkApplied({ sequence, result }: Outcome & { readonly status: "applied" }, floor: number): void {
    const { checker } = this.world;
    if (sequence <= floor || !isDeepStrictEqual({ result }, checker.expected[sequence - 1]?.outcome))
      checker.fail("replication", `a client received a wrong outcome for command ${sequence}`);
    this.observed = Math.max(this.observed, sequence);
  }

  private read(node: MachineNode): void {
    const floor = this.observed;
    const resolve = (): void => {
      const { revision } = node.group.machine;
      if (revision < floor) this.world.checker.fail("replication", `a linearizable read missed command ${floor}`);
      this.observed = Math.max(this.observed, revision);
      this.reads++;
    };
    node.read({ query: this.options.query?.(this.random), resolve, reject: () => undefined }, {});
  }
}
