/**
 * Bundles a program for Node.js with all its packages, with only the settings that any such program needs. Prints the
 * warnings. Usage: node bundle.mjs '{ "bundler", "input", "output", "format", "minify" }', where `output` is the path of
 * the entry file.
 */
import { basename, dirname, extname } from "node:path";

const { bundler, input, output, format, minify } = JSON.parse(process.argv[2]);
const fileNames = { entryFileNames: basename(output), chunkFileNames: `[name]-[hash]${extname(output)}` };

const bundlers = { rollup: withRollup, vite: withVite, webpack: withWebpack };
await bundlers[bundler]();

async function withRollup() {
  const { rollup } = await import("rollup");
  const { default: commonjs } = await import("@rollup/plugin-commonjs");
  const { nodeResolve } = await import("@rollup/plugin-node-resolve");
  const { default: terser } = await import("@rollup/plugin-terser");
  const bundle = await rollup({ input, plugins: [nodeResolve({ exportConditions: ["node"] }), commonjs()] });
  await bundle.write({ dir: dirname(output), format, ...fileNames, plugins: minify ? [terser()] : [] });
}

async function withVite() {
  const { build } = await import("vite");
  await build({
    root: dirname(input),
    configFile: false,
    logLevel: "warn",
    ssr: { noExternal: true },
    build: {
      ssr: input,
      outDir: dirname(output),
      emptyOutDir: false,
      minify,
      rolldownOptions: { output: { format, ...fileNames }, onwarn },
    },
  });
}

/** src/runtime/bcrypt.ts expects that a CommonJS bundle has no `import.meta`. */
function onwarn(warning, warn) {
  if (warning.code !== "EMPTY_IMPORT_META") warn(warning);
}

async function withWebpack() {
  const { default: webpack } = await import("webpack");
  const isModule = format === "esm";
  const compiler = webpack({
    mode: "production",
    target: "node",
    context: dirname(input),
    entry: input,
    output: { path: dirname(output), filename: basename(output), module: isModule },
    experiments: { outputModule: isModule },
    optimization: { minimize: minify },
  });
  const stats = await new Promise((resolve, reject) =>
    compiler.run((error, result) => (error ? reject(error) : resolve(result))),
  );
  if (stats.hasErrors() || stats.hasWarnings()) process.stderr.write(stats.toString("errors-warnings"));
  if (stats.hasErrors()) process.exitCode = 1;
}
