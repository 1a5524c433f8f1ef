/** Deleting a key only moves its value into the history. During a disk or memory alarm, the leader compacts that history. */
import { ByteWriter } from "../../lib/byte_writer.ts";
import type { Node } from "../../store/groups/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import { levelOf, writeCompact } from "../../wire/mod.ts";

/** A smaller history is kept: compacting it would cancel watches and free almost nothing. */
const historyBytesMin = 256 * 1024;

export class HistoryRelief {
  /** The revisions at the previous call. Compacting only that far gives watchers time to receive recent events. */
  private revisions: ReadonlyMap<GroupId, number> = new Map();

  constructor(private readonly node: Node) {}

  /** Called about once a second with the groups that this node leads and that are under an alarm. */
  run(groups: readonly GroupId[]): void {
    const { node } = this;
    for (const group of groups) {
      const { memory, rules, level } = node.storeOf(group);
      const revision = this.revisions.get(group);
      if (revision === undefined || memory.history < Math.max(historyBytesMin, memory.data / 20)) continue;
      const command = new ByteWriter(16);
      writeCompact(command, revision, { retain: level >= levelOf.etcd });
      node.write(group, { commands: command.take(), count: 1, stamp: rules.stamp }, () => undefined);
    }
    this.revisions = new Map(groups.map((group) => [group, node.storeOf(group).revision]));
  }
}
