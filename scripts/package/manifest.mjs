/**
 * The package.json of the packed package. That of the repository also has dependencies and gives Bun the sources,
 * because Bun installs a package from git without building it. npm packs the file as it is on disk, so `prepack`
 * replaces the file and `postpack` restores it.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));
const current = join(root, "package.json");
const saved = join(root, "dist", "package.saved.json");

/** The text of the packed package.json, for the `text` of the repository's. */
export function packedManifest(text) {
  const manifest = JSON.parse(text, (key, value) =>
    key === "bun" && /^\.\/src\//.test(value) ? value.replace("./", "./dist/npm/").replace(/\.ts$/, ".js") : value,
  );
  const files = manifest.files.filter((path) => !/^!?src\b/.test(path));
  const scripts = { ...manifest.scripts, prepare: undefined }; // npm would warn of an install script
  return `${JSON.stringify({ ...manifest, files, scripts, dependencies: undefined }, null, 2)}\n`;
}

export function replaceManifest() {
  const text = readFileSync(current, "utf8");
  writeFileSync(saved, text);
  writeFileSync(current, packedManifest(text));
}

/** Also undoes a pack that was interrupted, unless the file has been edited or restored since. */
export function restoreManifest() {
  if (!existsSync(saved)) return;
  const text = readFileSync(saved, "utf8");
  if (readFileSync(current, "utf8") === packedManifest(text)) writeFileSync(current, text);
  rmSync(saved);
}
