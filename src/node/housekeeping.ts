/** What a leader proposes of its own accord: the compaction that the settings of the cluster ask for. */
import type { StateMachine } from "../kv/mod.ts";
import { ByteWriter } from "../lib/byte_writer.ts";
import { writeCompact, levelOf } from "../wire/mod.ts";
import type { Millis } from "../raft/mod.ts";
import type { Propose } from "../replica/mod.ts";
import type { PageHolds } from "./page_holds.ts";

export class Housekeeping {
  private readonly machine: StateMachine;
  private readonly propose: Propose;
  /** What is being read page by page. */
  private readonly holds: PageHolds;
  /** Until when nothing is compacted, because an earlier leader may have been asked for pages. */
  private quietUntil: Millis = -Infinity;
  /** Whether a compaction is under way. */
  private compacting = false;

  constructor(machine: StateMachine, ports: { readonly propose: Propose; readonly holds: PageHolds }) {
    this.machine = machine;
    this.propose = ports.propose;
    this.holds = ports.holds;
  }

  /** This node leads from now on. A store that holds nothing yet has no readers. */
  onLeadershipWon(quietUntil: Millis): void {
    this.quietUntil = this.machine.revision > 1 ? quietUntil : -Infinity;
  }

  /** To be called by a leader that has committed in its term, after entries were applied. Costs next to nothing when there is nothing to do. */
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
