/** scripts/build.ts for a small source tree that has no packages. */
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Copies the build script, and the files that it reads, to the tree `home`. */
export function copyBuildScripts(home: string): void {
  for (const name of ["build.ts", "code_signature.ts", "licenses", "package/notices.mjs", "start_order"])
    cpSync(join(import.meta.dirname, "../../scripts", name), join(home, "scripts", name), { recursive: true });
  writeFileSync(join(home, "scripts", "page_packages.json"), "[]");
  writeFileSync(join(home, "package-lock.json"), '{ "packages": {} }');
}
