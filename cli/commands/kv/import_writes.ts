/** Sends the writes of an import, and makes the error of a failed import say what was written. */
import type { Client } from "../../../src/client/client.ts";
import { deleteOperation } from "../../../src/client/keys/operations.ts";
import type { Operation } from "../../../src/client/operation.ts";
import { UnknownOutcomeError } from "../../../src/client/outcomes.ts";
import { allEnded, SentWrites } from "../../../src/client/sent_writes.ts";
import { ProaError } from "../../../src/lib/errors.ts";
import type { CommandResult } from "../../../src/wire/mod.ts";

/** The maximum number of attempts for a write whose outcome is unknown. A retry writes the same value, so it is safe. */
const attemptsMax = 5;

/** Runs an import that sends all of its writes through `writes`. */
export async function withImportWrites(body: (writes: ImportWrites) => Promise<void>): Promise<void> {
  const writes = new ImportWrites();
  try {
    await body(writes);
  } catch (error) {
    if (!(error instanceof ProaError) || error.applied === "yes" || !writes.sent.mayHaveEffect) throw error;
    const { imported } = writes;
    const state = imported > 0 ? `${imported} keys were already imported` : "some keys may be changed already";
    // The hint of an unknown outcome is about one request.
    const remedy = error.applied === "no" && error.hint !== undefined ? ["; ", ...error.hintParts] : [];
    // A repetition would be refused again.
    const repeat = error.code === "PRECONDITION_FAILED" && remedy.length > 0 ? "" : "; it is safe to repeat the import";
    throw error.with({ hint: [state + repeat, ...remedy], applied: "unknown" });
  }
}

export class ImportWrites {
  readonly sent = new SentWrites();
  /** The number of puts that have succeeded. */
  imported = 0;
  /** Set once the import only waits for the writes in flight. These are then not retried. */
  hasFailed = false;

  async put(client: Client, operation: Operation<CommandResult>): Promise<CommandResult> {
    const result = await this.runWithRetries(client, operation);
    if (result.status === "ok") this.imported++;
    return result;
  }

  delete(client: Client, key: Uint8Array): Promise<CommandResult> {
    return this.runWithRetries(client, deleteOperation({ key, ifRevision: null }));
  }

  /** Awaits concurrent writes. The first error ends the import. */
  all<T>(writes: readonly Promise<T>[]): Promise<T[]> {
    for (const write of writes) write.catch(() => (this.hasFailed = true));
    return allEnded(writes);
  }

  private async runWithRetries(client: Client, operation: Operation<CommandResult>): Promise<CommandResult> {
    for (let attempts = 1; ; attempts++) {
      try {
        return await this.sent.track(client.run(operation), ({ status }) => status === "ok");
      } catch (error) {
        if (!(error instanceof UnknownOutcomeError) || attempts === attemptsMax || this.hasFailed) throw error;
      }
    }
  }
}
