/** What the steps of the package's build share. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { transform } from "esbuild";

export const root = fileURLToPath(new URL("../..", import.meta.url));

/** The public entry points. */
export const libraryEntries = ["src/mod.ts", "src/connect.ts", "src/raft_library.ts", "src/raft_testing.ts"];
export const commandEntry = "cli/node.ts";

export const language = { platform: "node", target: "node26" };

/** Node.js prints the source line of an uncaught exception, so minified lines must be short. */
export const lineLimit = 120;

/** The options of every build. */
export const common = {
  ...language,
  absWorkingDir: root,
  bundle: true,
  legalComments: "none", // THIRD_PARTY_NOTICES has the licences
  metafile: true,
  logLevel: "warning",
};

/** A plugin that provides the module `NAMESPACE:NAME` with the code that `contentsOf(NAME)` returns. */
export function virtualModules(namespace, contentsOf) {
  const prefix = new RegExp(`^${namespace}:`);
  return {
    name: namespace,
    setup(bundler) {
      bundler.onResolve({ filter: prefix }, ({ path }) => ({ path: path.replace(prefix, ""), namespace }));
      bundler.onLoad({ filter: /./, namespace }, async ({ path }) => ({
        contents: await contentsOf(path),
        resolveDir: root,
      }));
    },
  };
}

/** The files of which a build contains code. */
export function bundledFiles({ outputs }) {
  const inputs = Object.values(outputs).flatMap(({ inputs }) => Object.entries(inputs));
  return inputs.filter(([, { bytesInOutput }]) => bytesInOutput > 0).map(([path]) => path);
}

export function write(path, text) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

/** A line break after an odd number of backslashes. */
const lineContinuation = /(?<!\\)((?:\\\\)*)\\\n/g;

/**
 * Joins the strings that {@link lineLimit} has continued on the next line. Rollup's CommonJS plugin indents the lines of a
 * file, which would put a tab into each of these strings.
 */
export async function writeCommonJs(path, code) {
  const joined = code.replace(lineContinuation, "$1");
  // In a tagged template, a continuation is part of the value.
  const [before, after] = await Promise.all([code, joined].map((text) => transform(text, { minifyWhitespace: true })));
  if (before.code !== after.code) throw new Error(`joining the continued lines changes the meaning of ${path}`);
  write(path, joined);
}
