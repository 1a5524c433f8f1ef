/** Where a user's local cluster keeps its state. Names paths only; creates nothing. */
import { join } from "node:path";
import { type PathEnvironment, statePath } from "../host/state_paths.ts";
import type { TlsPaths } from "../net/tls/credentials.ts";

/** The name of the cluster of every demo. */
export const demoClusterName = "demo";

/** The name of {@link realNodeFile}. */
export const realNodeName = "real-node";

/** The directory of `proa demo`; null if the user has no home directory. */
export function demoDirectory(env: PathEnvironment): string | null {
  return statePath(env, "demo");
}

/** The file in the demo's directory that lists its service ports, one `host:port` a line, while it runs. */
export function demoEndpointsFile(env: PathEnvironment): string | null {
  const directory = demoDirectory(env);
  return directory === null ? null : join(directory, "endpoints");
}

/** Exists while commands without endpoints go to a node on a default port, and not to the running demo. */
export function realNodeFile(env: PathEnvironment): string | null {
  const directory = demoDirectory(env);
  return directory === null ? null : join(directory, realNodeName);
}

/** The directory for the certificates of the demo in `directory`. */
export function demoTlsDirectory(directory: string): string {
  return join(directory, "tls");
}

/** The certificate files with which this user's commands connect to the demo. */
export function demoTlsPaths(directory: string): TlsPaths {
  const file = (name: string): string => join(demoTlsDirectory(directory), name);
  return { ca: file("ca.crt"), cert: file("admin.crt"), key: file("admin.key") };
}
