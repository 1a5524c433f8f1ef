/** Compatibility (0.4.0): nodes have no routes for client certificates, and earlier nodes none for the CA. */
import { ProaError } from "../../../src/lib/errors.ts";

/** Returns a rejection handler. It rethrows any other error unchanged. */
export function failOnOldNode(action: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ProaError) || error.reason !== "unknown_route") throw error;
    throw new ProaError("UPGRADE_NEEDED", `Cannot ${action}: the node runs an older build`, {
      hint: "upgrade all members first",
    });
  };
}
