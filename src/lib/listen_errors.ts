/** What both HTTP servers do with an error: a port that cannot be had is explained, a bug stops the process. */
import { ProaError } from "./errors.ts";

/** How a node ends that finds any of its ports taken: a demo looks for these words in its log. */
export const portInUse = "the port is in use";

/** The error for a port that could not be opened; anything but a busy or foreign address is returned as it is. */
export function portError(error: unknown, address: { readonly hostname: string; readonly port: number }): unknown {
  const code = error instanceof Error && "code" in error ? error.code : undefined;
  const endpoint = `${address.hostname.includes(":") ? `[${address.hostname}]` : address.hostname}:${address.port}`;
  if (code === "EADDRINUSE") {
    return new ProaError("PORT_BUSY", `Cannot listen on ${endpoint}: ${portInUse}`, {
      hint: `find its owner with: ss -ltnp 'sport = :${address.port}'; or choose another port`,
      cause: error,
    });
  }
  const foreign = code === "EADDRNOTAVAIL" || code === "EACCES" || isLookupFailure(error);
  if (!foreign) return error;
  return new ProaError("LOCAL_RESOURCE", `Cannot listen on ${endpoint}: ${reason(code)}`, {
    hint:
      "use a local address and a permitted port; if the advertised address is not local, set --listen and " +
      "--listen-service",
    cause: error,
  });
}

function reason(code: unknown): string {
  return code === "EACCES" ? "permission denied" : "this machine has no such address";
}

/** Deno gives a name that cannot be resolved no code. */
function isLookupFailure(error: unknown): boolean {
  return error instanceof Error && error.message.includes("failed to lookup address");
}
