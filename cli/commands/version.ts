/** `proa version`. */
import type { Context } from "../context.ts";
import { command } from "../parser/command.ts";
import { productVersion } from "../version.ts";

export const version = command({
  path: ["version"],
  connects: false,
  summary: "Print the version of proa and of the runtime inside it",
  examples: [
    { command: "proa version", description: "for a bug report" },
    { command: "proa version --json", description: "for a script" },
  ],
});

export function printVersion(_request: unknown, { runtime, output }: Context): void {
  const info = {
    version: productVersion,
    runtime: runtime.name,
    runtime_version: runtime.version,
    platform: `${process.platform}-${process.arch}`,
  };
  output.result(info, () => `proa ${info.version} (${info.runtime} ${info.runtime_version}, ${info.platform})\n`);
}
