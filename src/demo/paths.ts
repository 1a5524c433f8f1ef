/** Where a user's local cluster keeps its state. Names paths only; creates nothing. */
import { join } from "node:path";
import type { TlsPaths } from "../net/tls/credentials.ts";

/** The variables of the process; XDG_STATE_HOME and HOME decide. */
export type PathEnvironment = Readonly<Record<string, string | undefined>>;

/** The directory of `proa demo`, following the XDG base directory specification; null if neither variable is set. */
export function demoDirectory(env: PathEnvironment): string | null {
  const stateHome = env["XDG_STATE_HOME"]?.startsWith("/") ? env["XDG_STATE_HOME"] : null; // a relative one is to be ignored
  if (stateHome !== null) return join(stateHome, "proa", "demo");
  return env["HOME"] ? join(env["HOME"], ".local", "state", "proa", "demo") : null;
}

/** The data directory of a node that is started without `--data`; null if the user has no home directory. */
export function defaultDataDirectory(env: PathEnvironment): string | null {
  const demo = demoDirectory({ ...env, HOME: env["HOME"] ?? env["USERPROFILE"] });
  return demo === null ? null : join(demo, "..", "node");
}

/** The file in the demo's directory that lists its service ports, one `host:port` a line, while it runs. */
export function demoEndpointsFile(env: PathEnvironment): string | null {
  const directory = demoDirectory(env);
  return directory === null ? null : join(directory, "endpoints");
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

/** Where this host records the members that it has run; null if the user has no home directory. */
export function membersDirectory(env: PathEnvironment): string | null {
  const node = defaultDataDirectory(env);
  return node === null ? null : join(node, "..", "members");
}
