/** Checks the successive spaces of one name: none serves after its end (U29, U30), and their numbers keep rising (U31). */
import type { GroupId, Millis } from "../../../raft/mod.ts";
import { check } from "../../run/violation.ts";

interface Life {
  createdAt: Millis;
  /** When a removal reported that no node serves the space. */
  endedAt: Millis;
  /** When the latest acknowledged write was sent. */
  writtenAt: Millis;
  readonly numbers: Record<"revision" | "lease", { min: number; max: number }>;
}

export class SpaceLives {
  private readonly lives = new Map<GroupId, Life>();

  onCreated(group: GroupId, now: Millis): void {
    const life = this.of(group);
    life.createdAt = Math.min(life.createdAt, now);
  }

  onEnded(group: GroupId, now: Millis): void {
    this.of(group).endedAt = now;
  }

  /** Whether the space has acknowledged a write that was sent after `since`. */
  hasServed(group: GroupId, since = 0): boolean {
    return this.of(group).writtenAt >= since;
  }

  /** The space has served a linearizable read that was sent at `sentAt`. */
  onRead(group: GroupId, sentAt: Millis): void {
    this.checkServing(group, sentAt, "a read");
  }

  onWritten(group: GroupId, sentAt: Millis, written: { readonly revision: number; readonly lease?: number }): void {
    this.checkServing(group, sentAt, "a write");
    const life = this.of(group);
    life.writtenAt = Math.max(life.writtenAt, sentAt);
    for (const kind of ["revision", "lease"] as const) {
      const number = written[kind] ?? 0;
      if (number === 0) continue;
      const own = life.numbers[kind];
      [own.min, own.max] = [Math.min(own.min, number), Math.max(own.max, number)];
      for (const [other, { numbers }] of this.lives) {
        const isOrdered = other === group || (other < group ? numbers[kind].max < number : number < numbers[kind].min);
        check(
          isOrdered,
          "U31",
          () => `the ${kind} ${number} of the space ${group} is out of order with the space ${other}`,
        );
      }
    }
  }

  private checkServing(group: GroupId, sentAt: Millis, what: string): void {
    check(sentAt <= this.of(group).endedAt, "U29", () => `the space ${group} has served ${what} after its removal`);
    for (const [other, { createdAt }] of this.lives) {
      const isReplaced = other > group && createdAt < sentAt;
      check(!isReplaced, "U30", () => `the space ${group} has served ${what} beside its successor ${other}`);
    }
  }

  private of(group: GroupId): Life {
    const none = (): Life["numbers"]["lease"] => ({ min: Infinity, max: 0 });
    const life = this.lives.get(group) ?? {
      createdAt: Infinity,
      endedAt: Infinity,
      writtenAt: -Infinity,
      numbers: { revision: none(), lease: none() },
    };
    this.lives.set(group, life);
    return life;
  }
}
