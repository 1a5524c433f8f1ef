/**
 * Tracks the accepted incarnation of a peer. An incarnation becomes current only by presenting the token that is
 * currently offered, so an earlier one cannot be replayed. Its datagrams are then accepted once each. All senders are
 * offered the same token, which needs no state for each sender: only a host that sees our response learns the token.
 */
import type { Reassembler } from "./reassembler.ts";
import { SequenceWindow } from "./sequence_window.ts";

/** One incarnation of a peer. */
export interface Session {
  /** The random number of that incarnation. */
  readonly boot: number;
  /** The token that we gave it. */
  readonly token: number;
  /** The header prefix of its datagrams. */
  readonly prefix: Uint8Array;
  readonly received: SequenceWindow;
  readonly assembly: Reassembler;
}

export class PeerSessions {
  current: Session | null = null;
  /**
   * The token for the next incarnation. It is replaced once used, because an incarnation that lost its token restarts
   * its numbering.
   */
  offer: number;

  constructor(
    private readonly options: {
      /** A random integer above 0 and below 2^53. */
      readonly randomNumber: () => number;
      readonly newAssembly: () => Reassembler;
      readonly prefixOf: (boot: number, token: number) => Uint8Array;
    },
  ) {
    this.offer = options.randomNumber();
  }

  /**
   * The session of a datagram; null if its token is not ours. Presenting the offered token starts a new current
   * session.
   */
  find(boot: number, token: number): Session | null {
    if (this.current !== null && this.current.boot === boot && this.current.token === token) return this.current;
    if (token !== this.offer) return null;
    const { newAssembly, prefixOf } = this.options;
    const prefix = prefixOf(boot, token);
    const session = { boot, token, prefix, received: new SequenceWindow(), assembly: newAssembly() };
    this.end();
    this.current = session;
    return session;
  }

  end(): void {
    this.current = null;
    this.offer = this.options.randomNumber(); // invalidates the previous offer
  }
}
