/** Keeps the saved contexts working after the data directory of a managed node was moved. */
import { readFileSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import type { Contexts, SavedContext } from "../../src/client/contexts.ts";
import { hasCode } from "../../src/lib/system_errors.ts";
import { isSameFile } from "../../src/lib/same_file.ts";

/** Redirects the contexts that use the node's former `pki` directory to the directory of `node.cert`. */
export function followMovedNode(
  before: Contexts,
  node: { readonly endpoints: readonly string[]; readonly cert: string },
): Contexts {
  const { current, contexts } = before;
  const cert = resolve(node.cert);
  const all = [...contexts.values()];
  // A directory that was copied with hard links shares its files only until they are renewed.
  if (all.some((saved) => isSameFile(saved.cert && dirname(saved.cert), dirname(cert)) && isSameFile(saved.cert, cert)))
    return before;
  const candidates = all.filter(
    (saved) => saved.endpoints.some((each) => node.endpoints.includes(each)) && isFormerFile(saved.cert, cert),
  );
  // Several nodes of one cluster may have moved on this host. Each node lists its own endpoint first.
  const former = (candidates.find(({ endpoints }) => endpoints[0] === node.endpoints[0]) ?? candidates[0])?.cert;
  if (former === undefined) return before;
  const moved = (path: string | undefined): string | undefined =>
    path !== undefined && isSameFile(dirname(path), dirname(former)) ? join(dirname(cert), basename(path)) : path;
  const update = (saved: SavedContext): SavedContext => ({
    ...saved,
    ca: moved(saved.ca),
    cert: moved(saved.cert),
    key: moved(saved.key),
  });
  return { current, contexts: new Map([...contexts].map(([name, saved]) => [name, update(saved)])) };
}

/** Whether `path` is a managed certificate that no longer exists, or of which `cert` is a copy. */
function isFormerFile(path: string | undefined, cert: string): boolean {
  if (path === undefined || basename(path) !== basename(cert) || basename(dirname(path)) !== "pki") return false;
  try {
    return readFileSync(path).equals(readFileSync(cert));
  } catch (error) {
    return hasCode(error, "ENOENT");
  }
}
