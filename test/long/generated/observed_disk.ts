/** Intercepts the file operations of this process, and skips its syncs. Load it before any module imports `node:fs`. */
import { createRequire, syncBuiltinESMExports } from "node:module";

export interface Operation {
  readonly call: string;
  /** A rename and a link have two paths. */
  readonly paths: readonly string[];
}

/** `before` runs ahead of each operation that changes a file, and can throw its error. */
export const disk = { before: (_: Operation): void => {} };
export const fs = createRequire(import.meta.url)("node:fs");

const real = { ...fs };
const opened = new Map<number, string>();

fs.openSync = (path, ...rest) => {
  const descriptor = real.openSync(path, ...rest);
  opened.set(descriptor, path);
  return descriptor;
};
for (const name of ["writeFile", "fsync", "rename", "link", "unlink", "rm", "mkdir", "rmdir"]) {
  const call = `${name}Sync`;
  fs[call] = (...args) => {
    const paths = args.slice(0, name === "rename" || name === "link" ? 2 : 1).map((arg) => opened.get(arg) ?? arg);
    if (!name.startsWith("rm") || fs.existsSync(paths[0])) disk.before({ call, paths });
    return name === "fsync" ? undefined : real[call](...args);
  };
}
syncBuiltinESMExports();
