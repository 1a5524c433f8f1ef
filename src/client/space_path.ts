/** Where the service port serves what is about one space: the paths for `default`, behind a prefix that names another. */
import { ProaError } from "../lib/errors.ts";

const prefix = "/v1/spaces/";

/** Those that stand outside of `/v1` for the space `default`. */
const elsewhere: Readonly<Record<string, string>> = { status: "/api/status", readyz: "/readyz", rpc: "/rpc" };

/** What else there is for each space; all other paths are about the node or the whole cluster. */
const ofSpaces =
  /^\/v1\/(?=(?:kv|batch|txn|leases|history|watch|events|nodes|settings|snapshot|leader\/transfer|compact)(?:[/?]|$))/;

/** The path, with its query, that means in `space` what `path` means in `default`; null: `default`. */
export function pathInSpace(path: string, space: string | null): string {
  if (space === null || space === "default") return path;
  const start = `${prefix}${encodeURIComponent(space)}/`;
  const name = Object.keys(elsewhere).find((other) => elsewhere[other] === path);
  return name === undefined ? path.replace(ofSpaces, start) : `${start}${name}`;
}

/** The inverse: the space that a path names, undecoded, and what the rest of it means in `default`; null for a path without one. */
export function spaceInPath(path: string): { readonly space: string; readonly path: string } | null {
  const slash = path.startsWith(prefix) ? path.indexOf("/", prefix.length) : -1;
  if (slash === -1) return null;
  const rest = path.slice(slash + 1);
  return {
    space: path.slice(prefix.length, slash),
    path: Object.hasOwn(elsewhere, rest) ? (elsewhere[rest] ?? "") : `/v1/${rest}`,
  };
}

/** `error` of the node at `endpoint`; where that does not know any such path, because it knows no spaces, in these words. */
export function explainedBySpaces(error: ProaError, endpoint: string): ProaError {
  if (error.code !== "INVALID_REQUEST" || !error.message.startsWith(`Cannot serve ${prefix.slice(0, -1)}`))
    return error;
  return new ProaError("UPGRADE_NEEDED", `Cannot use spaces: the node at ${endpoint} runs a version without spaces`, {
    hint: "upgrade all nodes first: proa cluster status --json shows their versions",
  });
}
