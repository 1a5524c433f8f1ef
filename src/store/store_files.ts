/** The segments of a store as the driver sees them: checkpoints, and the space that a snapshot releases. */
import type { ImageSource, MachineFiles } from "../driver/mod.ts";
import type { Index } from "../raft/mod.ts";
import type { SnapshotReader } from "../storage/mod.ts";
import { Checkpoint, expandCheckpoint, isCheckpoint } from "./images/mod.ts";
import type { LargeValues } from "./memory/mod.ts";
import { Reclaimer } from "./reclaimer.ts";
import type { StoreState } from "./store_state.ts";

/** Belongs to one state. */
export class StoreFiles implements MachineFiles {
  readonly reclaimer: Reclaimer;
  /** Whether the newest snapshot holds large values itself, so that each start would have to read them. */
  hasPlainSnapshot = false;

  constructor(
    private readonly state: StoreState,
    readonly large: LargeValues,
  ) {
    this.reclaimer = new Reclaimer(state.keys.versions, large);
  }

  /** Null if no value is large. Format (0.3.0): also null below level 7, where a snapshot holds all values. */
  checkpoint(appliedIndex: Index): ImageSource | null {
    const { count, storage } = this.large;
    this.hasPlainSnapshot = count > 0 && !storage.segments.isEnabled;
    return count > 0 && storage.segments.isEnabled ? new Checkpoint(this.state, appliedIndex, this.large) : null;
  }

  isCheckpoint(snapshot: SnapshotReader): boolean {
    return isCheckpoint(snapshot.read({ offset: 0, bytesMax: 4 }));
  }

  expand(checkpoint: SnapshotReader): ImageSource {
    return expandCheckpoint(checkpoint, this.large);
  }

  supersede(): (compactedIndex: Index) => void {
    const release = this.large.storage.segments.supersede(this.large.liveBytes);
    return (compactedIndex) => {
      release(compactedIndex);
      this.reclaimer.invalidate();
    };
  }

  hold(): () => void {
    return this.large.storage.segments.hold();
  }

  get corruption(): string | null {
    return this.large.corruption?.message ?? this.large.storage.segments.corruption;
  }

  get needsTransfer(): boolean {
    return this.large.storage.segments.corruption !== null;
  }

  recordCorruption(text: string | null): void {
    this.large.storage.segments.recordCorruption(text);
  }

  forgetCorruption(): void {
    this.large.storage.segments.corruption = null;
  }

  needsSnapshot(deadBytesMin: number): boolean {
    const { deadBytes, isUrgent } = this.reclaimer;
    return (this.hasPlainSnapshot && this.large.storage.segments.isEnabled) || isUrgent || deadBytes >= deadBytesMin;
  }
}
