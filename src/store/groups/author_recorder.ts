/**
 * Puts the authors of writes into the log. An `author` command holds until the next one, or until the end of the term,
 * so consecutive writes of one user add nothing to the log, and the commands of clients stay as they were encoded.
 */
import type { Propose, WriteRequest } from "../../driver/mod.ts";
import { written } from "../../lib/byte_writer.ts";
import { noAuthor, writeAuthor } from "../../wire/mod.ts";

export interface AuthorRecorderPorts {
  readonly propose: Propose;
  /** Whether all members can read the command. */
  readonly isAgreed: () => boolean;
}

export class AuthorRecorder {
  /** The author that the next queued command would get; null if that is uncertain. */
  private current: string | null = noAuthor;

  constructor(private readonly ports: AuthorRecorderPorts) {}

  /** Called before commands are queued. With their `stamp`, the author shares their entry. */
  beforeWrite({ author, stamp = 0 }: WriteRequest): void {
    if (author === undefined || author === this.current || !this.ports.isAgreed()) return;
    this.current = author;
    this.ports.propose({ commands: written(writeAuthor, author), count: 1, stamp }, (outcome) => {
      if (outcome.kind !== "applied") this.reset();
    });
  }

  /**
   * Call it when leadership changes. A new term begins without an author, but commands that were queued before it may
   * still be proposed.
   */
  reset(): void {
    if (this.current !== noAuthor) this.current = null;
  }
}
