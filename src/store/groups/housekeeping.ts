/** Automatic history compaction, which the leader proposes according to the cluster settings. */
import type { StateMachine } from "../mod.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { writeCompact, levelOf } from "../../wire/mod.ts";
import type { Millis } from "../../raft/mod.ts";
import type { Propose } from "../../driver/mod.ts";
import type { PageHolds } from "./page_holds.ts";

export class Housekeeping {
  private readonly machine: StateMachine;
  private readonly propose: Propose;
  /** The revisions of paged listings in progress. */
  private readonly holds: PageHolds;
  /** Compaction is postponed until this time, because clients may have started listings on an earlier leader. */
  private quietUntil: Millis = -Infinity;
  /** Whether a compaction is in flight. */
  private compacting = false;

  constructor(machine: StateMachine, ports: { readonly propose: Propose; readonly holds: PageHolds }) {
    this.machine = machine;
    this.propose = ports.propose;
    this.holds = ports.holds;
  }

  /** Called when this node becomes leader. An empty store has no readers to wait for. */
  onLeadershipWon(quietUntil: Millis): void {
    this.quietUntil = this.machine.revision > 1 ? quietUntil : -Infinity;
  }

  /** Called after applying entries, on a leader that has committed in its term. Cheap when there is nothing to do. */
  run(now: Millis): void {
    if (this.compacting) return;
    const held = now < this.quietUntil ? 0 : this.holds.oldest(now);
    const revision = this.machine.compactionDueBefore(held);
    if (revision === null) return;
    this.compacting = true;
    const command = new ByteWriter(16);
    writeCompact(command, revision, { retain: this.machine.level >= levelOf.etcd });
    this.propose({ commands: command.take(), count: 1 }, () => (this.compacting = false));
  }
}
