/** Converts socket errors to codes and user-visible errors. */
import { ProaError } from "../../lib/errors.ts";
import { portBusyError } from "../../lib/listen_errors.ts";
import type { TcpAddress } from "./address.ts";

/** The code of a socket error, such as ECONNREFUSED; its message if it has no code. */
export function errorCode(error: Error): string {
  return "code" in error && typeof error.code === "string" ? error.code : error.message;
}

/** The error when `address` could not be bound. */
export function listenError(cause: Error, { host, port }: TcpAddress): ProaError {
  const code = errorCode(cause);
  if (code === "EADDRINUSE") return portBusyError(`${host}:${port}`, port, cause);
  return new ProaError("LOCAL_RESOURCE", `Cannot listen on ${host}:${port}: ${code}`, {
    hint: "if the advertised address is not local to this machine, set the bind address: --listen 0.0.0.0",
    cause,
  });
}
