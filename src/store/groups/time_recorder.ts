/** Puts the leader's wall clock into the log: once before the first write of each second, and never on a timer. */
import type { Propose } from "../../driver/mod.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import { secondOf, writeTime } from "../../wire/mod.ts";

export interface TimeRecorderPorts {
  readonly propose: Propose;
  /** Milliseconds since 1970. */
  readonly wallTime: () => number;
  /** Whether all members can read the command. */
  readonly isAgreed: () => boolean;
}

export class TimeRecorder {
  /** The second that this node last proposed in its current term; 0 for none. */
  private proposedSecond = 0;
  /** Whether the clock was read since the last turn. All writes of a turn share one reading. */
  private isCurrent = false;

  constructor(private readonly ports: TimeRecorderPorts) {}

  /** Called before commands are queued. With their `stamp`, the time shares their entry. */
  beforeWrite(stamp: number): void {
    if (this.isCurrent) return;
    this.isCurrent = true;
    const { propose, wallTime, isAgreed } = this.ports;
    if (!isAgreed()) return;
    const second = secondOf(wallTime());
    if (second === this.proposedSecond) return;
    this.proposedSecond = second;
    const command = new ByteWriter(16);
    writeTime(command, second);
    propose({ commands: command.take(), count: 1, stamp }, (outcome) => {
      if (outcome.kind !== "applied") this.reset();
    });
  }

  onTurnEnd(): void {
    this.isCurrent = false;
  }

  /** Makes the next write record the time. */
  reset(): void {
    this.proposedSecond = 0;
    this.isCurrent = false;
  }
}
