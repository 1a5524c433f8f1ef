/** Maps the service port's paths for the space `default` to the prefixed paths of other spaces, and back. */

const prefix = "/v1/spaces/";

/** The per-space paths that are outside `/v1` for the space `default`. */
const unversionedPaths: Readonly<Record<string, string>> = { status: "/api/status", readyz: "/readyz", rpc: "/rpc" };

/** The remaining per-space paths. All other paths concern the node or the whole cluster. */
const spacePathPattern =
  /^\/v1\/(?=(?:kv|batch|txn|leases|history|types|document|deployments|watch|events|nodes|settings|snapshot|leader\/transfer|compact|erase|digest)(?:[/?]|$))/;

/** Converts a path of `default`, with its query, to the equivalent path in `space`. Null means `default`. */
export function pathInSpace(path: string, space: string | null): string {
  if (space === null || space === "default") return path;
  const start = `${prefix}${encodeURIComponent(space)}/`;
  const name = Object.keys(unversionedPaths).find((other) => unversionedPaths[other] === path);
  return name === undefined ? path.replace(spacePathPattern, start) : `${start}${name}`;
}

/** Whether each space has its own form of this path of `default`. */
export function isSpacePath(path: string): boolean {
  return pathInSpace(path, "space") !== path;
}

/** The inverse of {@link pathInSpace}: the undecoded space name and the path in `default`; null without a space. */
export function spaceInPath(path: string): { readonly space: string; readonly path: string } | null {
  const slash = path.startsWith(prefix) ? path.indexOf("/", prefix.length) : -1;
  if (slash === -1) return null;
  const rest = path.slice(slash + 1);
  return {
    space: path.slice(prefix.length, slash),
    path: Object.hasOwn(unversionedPaths, rest) ? (unversionedPaths[rest] ?? "") : `/v1/${rest}`,
  };
}

/** The path of a route for a space other than `default`, as the documentation writes it. */
export function pathInSpaces(path: string): string {
  return pathInSpace(path, "space").replace("/space/", "/{space}/");
}
