/** Only apply knows the keys of a lease, so it denies lease commands with a result that names one of those keys. */
import type { Rights } from "../../auth/rights.ts";
import { ByteReader } from "../../lib/byte_reader.ts";
import { ByteWriter } from "../../lib/byte_writer.ts";
import type { ProaError } from "../../lib/errors.ts";
import { CommandCursor, decodeOnce, leaseError, readResult, writeResult } from "../../wire/mod.ts";

/** The results without the keys that `rights` may not read. Calls `onDenial` for each denied command. */
export function redactLeaseDenials(
  commands: Uint8Array,
  results: Uint8Array,
  rights: Rights,
  onDenial: (error: ProaError | null) => void,
): Uint8Array {
  const reader = new ByteReader(results);
  const writer = new ByteWriter(results.length);
  for (const cursor = new CommandCursor(commands); reader.remaining > 0;) {
    const isOnce = cursor.next() && cursor.kind === "once"; // a receipt has no command
    let result = readResult(reader);
    if (result.status === "forbidden" && result.body !== undefined) {
      if (!rights.mayReadKey(result.body)) result = { ...result, body: new Uint8Array(0) };
      onDenial(leaseError("renew or revoke the lease", result));
    } else if (isOnce && result.body !== undefined) {
      result = {
        ...result,
        body: redactLeaseDenials(decodeOnce(cursor.body()).commands, result.body, rights, onDenial),
      };
    }
    writeResult(writer, result);
  }
  return writer.peek();
}
