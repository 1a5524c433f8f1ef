/**
 * Makes every outgoing datagram unique, by a random `boot` and an increasing number.
 *
 * No nonce is used twice. A datagram's key is derived from the sender, receiver, cluster and `boot`, and its nonce is
 * its number (see `KeySeal`). Both values come only from a series, whose only operation is {@link next}: it cannot be
 * rewound or copied, or adopt another's `boot`. Restarting the count therefore means a new `boot` and a new key. A link
 * keeps one series across all sessions, datagram sizes and addresses of its peer. A new link, endpoint, socket or
 * process creates a new series, so no state is kept for a removed peer. To the peer, a new link looks like a restarted
 * node.
 */
import type { DatagramHead } from "./datagram.ts";

export class DatagramSeries {
  readonly boot: number;
  private last = 0;

  /** `randomNumber` returns an integer above 0 and below 2^53, and repeats one only by chance. */
  constructor(randomNumber: () => number) {
    this.boot = randomNumber();
  }

  /** The unique identity of the next datagram. */
  next(): Pick<DatagramHead, "boot" | "number"> {
    return { boot: this.boot, number: ++this.last };
  }
}
