/** Where a user's local cluster keeps its state. Names paths only; creates nothing. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { homeDirectory, xdgDirectory } from "../lib/home_directory.ts";
import type { TlsPaths } from "../net/tls/credentials.ts";

/** The variables of the process; XDG_STATE_HOME and the home directory decide. */
export type PathEnvironment = Readonly<Record<string, string | undefined>>;

/** The directory of `proa demo`; null if the user has no home directory. */
export function demoDirectory(env: PathEnvironment): string | null {
  return statePath(env, "demo");
}

/** The data directory of a node that is started without `--data`; null if the user has no home directory. */
export function defaultDataDirectory(env: PathEnvironment): string | null {
  return statePath(env, "node");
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
  return statePath(env, "members");
}

/** Follows the XDG base directory specification. */
function statePath(env: PathEnvironment, name: string): string | null {
  const [home, configured] = [homeDirectory(env), xdgDirectory(env, "XDG_STATE_HOME")];
  const usual = home === null ? null : join(home, ".local", "state", "proa", name);
  if (configured === null) return usual;
  const path = join(configured, "proa", name);
  // Compatibility (0.3.0): it ignored a path with a drive letter, so the data of such a user is in the home directory.
  return !configured.startsWith("/") && usual !== null && !existsSync(path) && existsSync(usual) ? usual : path;
}
