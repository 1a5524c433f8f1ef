/**
 * The licences that scripts/build.ts embeds. `bun.json` lists the works that Bun contains, with the origin of each file in
 * `texts`. docs/internals/releasing.md describes how to update that list.
 */
import { readFileSync } from "node:fs";
import { type Component, licenseText, thirdPartyNotices } from "../package/notices.mjs";
import bun from "./bun.json" with { type: "json" };

/** The text of the file LICENSE. The copies of the sources that tests build contain only the folders with code. */
export function ownLicense(): string {
  return licenseText("apache_2.0.txt");
}

/** The executable contains the Bun that builds it. */
export function executableNotices(): string {
  const parts = bun.components.map(({ name, license, note, texts }) => ({
    name,
    license: `${license}, in Bun`,
    note,
    texts: texts.map(licenseText),
  }));
  return thirdPartyNotices("The executable", dependencies(), [runtime(), ...parts]);
}

export function moduleNotices(): string {
  return thirdPartyNotices("This file", dependencies());
}

/** The folders of all packages that the product may import. The compiler's list exists only after it has run. */
function dependencies(): readonly string[] {
  const lockfile = readFileSync(new URL("../../package-lock.json", import.meta.url), "utf8");
  const { packages } = JSON.parse(lockfile) as { packages: Record<string, { dev?: true; devOptional?: true }> };
  return Object.entries(packages).flatMap(([folder, { dev, devOptional }]) => ((dev ?? devOptional) ? [] : folder));
}

/** The LGPL requires the source of its libraries, and a way to use the program with modified versions of them. */
function runtime(): Component {
  const note = `The sections marked "in Bun" cover the works that Bun ${bun.checkedFor} links, embeds or is derived from.

Bun statically links JavaScriptCore, parts of WebKit, and TinyCC, which are covered by the GNU LGPL. proa modifies neither
Bun nor these libraries. Their source code is here:

  Bun     https://github.com/oven-sh/bun at ${Bun.revision}
  WebKit  https://github.com/oven-sh/WebKit at ${process.versions["webkit"]}
  TinyCC  https://github.com/oven-sh/tinycc at ${process.versions["tinycc"]}

You may modify these libraries and relink proa with them:

1. Build Bun with your changes, as the file LICENSE.md in Bun's source describes.
2. In the source of proa, at the revision that "proa version" prints, run:

     npm ci
     PROA_BUILD=jit /path/to/your/bun scripts/build.ts

The result is dist/proa, which contains the Bun that ran the script.

Bun states "Bun itself is MIT-licensed." and gives no copyright line. The terms of that licence follow.`;
  return { name: `Bun ${Bun.version}`, license: "MIT", note, texts: [licenseText("mit.txt")] };
}
