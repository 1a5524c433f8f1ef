/** The successive disks of one machine. The contents of lost disks are kept for the checks only. */
import { assert } from "../../lib/assert.ts";
import type { EntryId, GroupId } from "../../raft/mod.ts";
import type { SimDisk } from "./disk.ts";

export class MachineDisks {
  /** The last one is in use. */
  private readonly disks: SimDisk[] = [];

  /** `make` creates an empty disk. Disks are numbered from 1. */
  constructor(private readonly make: (number: number) => SimDisk) {
    this.replace();
  }

  get current(): SimDisk {
    const disk = this.disks.at(-1);
    assert(disk !== undefined, "a machine has a disk");
    return disk;
  }

  get lostOne(): boolean {
    return this.disks.length > 1;
  }

  /** Replaces the disk in use with an empty one. The machine must be down. */
  replace(): void {
    this.disks.push(this.make(this.disks.length + 1));
  }

  /**
   * Whether `entry` is durable on any of the disks, lost or not. An acknowledgement counts until another node can know
   * of the loss.
   */
  everHeld(group: GroupId, { index, term }: EntryId): boolean {
    return this.disks.some((disk) => disk.durableOf(group).terms[index - 1] === term);
  }
}
