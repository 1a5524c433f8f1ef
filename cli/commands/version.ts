/** `proa version`. */
import { readFileSync } from "node:fs";
import { orNull } from "../../src/lib/system_errors.ts";
import type { Context } from "../context.ts";
import { out } from "../output/output.ts";
import { command, flag } from "../parser/command.ts";
import { productVersion } from "../version.ts";

export const version = command({
  path: ["version"],
  connects: false,
  summary: "Print the version of proa and of the runtime inside it",
  options: {
    licenses: flag("print the licences of proa and of the software that it contains"),
  },
  examples: [
    { command: "proa version", description: "for a bug report" },
    { command: "proa version --json", description: "for a script" },
  ],
});

export function printVersion(request: { readonly licenses?: boolean }, { runtime, output }: Context): void {
  if (request.licenses === true) {
    const licenses = readLicenses();
    // `result` would escape the form feeds and carriage returns of some texts.
    if (output.mode === "table") out(licenses);
    else output.result({ licenses }, () => licenses);
    return;
  }
  const info = {
    version: productVersion,
    runtime: runtime.name,
    runtime_version: runtime.version,
    platform: `${process.platform}-${process.arch}`,
  };
  output.result(info, () => `proa ${info.version} (${info.runtime} ${info.runtime_version}, ${info.platform})\n`);
}

/** scripts/build.ts appends this function to dist/proa.mjs. It returns LICENSE and THIRD_PARTY_NOTICES. */
declare const bundledLicenses: (() => readonly string[]) | undefined;

/** scripts/build.ts defines the folder of those two files in an executable that is compiled ahead of time. */
declare const PROA_LICENSES: string | undefined;
const embedded = typeof PROA_LICENSES === "string" ? PROA_LICENSES : "";

/** The paths of those two files, relative to this code: in the executable, and in the npm package. */
const licensePaths = [
  [`${embedded}LICENSE`, `${embedded}THIRD_PARTY_NOTICES`],
  ["../../../LICENSE", "../THIRD_PARTY_NOTICES"],
];

/** deploy/container/image.sh splits the output at this line. */
const separator = `${"=".repeat(80)}\n`;

function readLicenses(): string {
  if (typeof bundledLicenses === "function") return bundledLicenses().join(separator);
  const { fileURLToPath } = process.getBuiltinModule("node:url"); // other commands start without this module
  const read = (path: string): string => readFileSync(fileURLToPath(new URL(path, import.meta.url).href), "utf8");
  for (const paths of licensePaths) {
    const texts = orNull(() => paths.map(read), "ENOENT");
    if (texts !== null) return texts.join(separator);
  }
  return (
    "proa is licensed under Apache-2.0: see the file LICENSE in its sources. This copy was not built with the licence " +
    "texts.\nEach package in node_modules has its own licence, and so does the runtime.\n"
  );
}
