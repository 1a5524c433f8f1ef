/** Error handling shared by both HTTP servers: a failure to listen is explained, and a bug stops the process. */
import { ProaError } from "./errors.ts";
import { isError } from "./system_errors.ts";

/** The message with which a node exits if one of its ports is taken. A demo searches the node's log for it. */
export const portInUse = "the port is in use";

/**
 * The error for a port that could not be opened. Errors other than a busy or unusable address are returned unchanged.
 */
export function portError(error: unknown, address: { readonly hostname: string; readonly port: number }): unknown {
  const code = isError(error) && "code" in error ? error.code : undefined;
  const endpoint = `${address.hostname.includes(":") ? `[${address.hostname}]` : address.hostname}:${address.port}`;
  if (code === "EADDRINUSE") {
    return new ProaError("PORT_BUSY", `Cannot listen on ${endpoint}: ${portInUse}`, {
      hint: `find its owner with: ss -ltnp 'sport = :${address.port}'; or choose another port`,
      cause: error,
    });
  }
  const isUnusableAddress = code === "EADDRNOTAVAIL" || code === "EACCES" || isLookupFailure(error);
  if (!isUnusableAddress) return error;
  return new ProaError("LOCAL_RESOURCE", `Cannot listen on ${endpoint}: ${reason(code)}`, {
    hint:
      "use a local address and a permitted port; if the advertised address is not local, set --listen and " +
      "--listen-client",
    cause: error,
  });
}

function reason(code: unknown): string {
  return code === "EACCES" ? "permission denied" : "this machine has no such address";
}

/** On Deno, a failed name lookup has no error code. */
function isLookupFailure(error: unknown): boolean {
  return isError(error) && error.message.includes("failed to lookup address");
}
