/**
 * Detects an MTU black hole on the path to a peer: every large datagram is lost while later ones arrive. It reports
 * nothing if all sizes are lost, or if a large datagram arrives.
 */
import { safeDatagramBytes } from "./limits.ts";
import { isAcknowledged, type Ack } from "./sections.ts";

/**
 * This many consecutive losses of large datagrams, while others arrive, are unlikely within a minute even at 33% loss.
 */
const lostInRow = 12;

export class HoleWatch {
  /** The numbers of the latest large datagrams that were declared lost since one last arrived. */
  private lost: number[] = [];

  onLost({ number, datagramBytes }: { readonly number: number; readonly datagramBytes: number }): void {
    if (datagramBytes <= safeDatagramBytes) return;
    this.lost.push(number);
    if (this.lost.length > lostInRow) this.lost.shift();
  }

  onArrived({ datagramBytes }: { readonly datagramBytes: number }): void {
    if (datagramBytes > safeDatagramBytes) this.lost = [];
  }

  /** Whether `ack` confirms a black hole. A large datagram that was merely late disproves it. */
  isFound(ack: Ack): boolean {
    if (this.lost.some((number) => isAcknowledged(ack, number))) this.lost = [];
    return this.lost.length === lostInRow && this.lost.every((number) => number < ack.highest);
  }
}
