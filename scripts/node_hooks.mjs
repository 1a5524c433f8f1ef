/** Module hooks for tests on Node.js: they compile TypeScript and replace `bun:test` with `test/shim.ts`. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { transformSync } from "esbuild";

const options = {
  loader: "ts",
  target: "node26",
  tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
};

export function resolve(specifier, context, next) {
  const isShim = specifier === "bun:test";
  return isShim
    ? { url: new URL("../test/shim.ts", import.meta.url).href, shortCircuit: true }
    : next(specifier, context);
}

export function load(url, context, next) {
  if (!url.startsWith("file:") || !url.endsWith(".ts")) return next(url, context);
  const sourcefile = fileURLToPath(url);
  const { code } = transformSync(readFileSync(sourcefile, "utf8"), { ...options, sourcefile });
  return { format: "module", source: code, shortCircuit: true };
}
