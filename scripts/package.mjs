/**
 * Compiles the npm package to `dist/npm`: ES modules, a CommonJS copy, and the public type declarations. npm runs this
 * script before it packs a clone, and with the argument `prepare` after it installs the dependencies.
 */
import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, posix, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const out = join(root, "dist", "npm");
const commonJs = join(out, "cjs");
/** The public entry points. */
const entries = ["src/mod.js", "src/connect.js", "src/raft_library.js", "src/raft_testing.js"];

if (process.argv[2] !== "prepare" || isInstalledElsewhere()) await build();
else if (existsSync(join(root, "node_modules", "bun"))) runNode(["scripts/run.mjs", "page"]);

/** npm also runs `prepare` for `npm ci` in a clone, where the slow package build is not needed. */
function isInstalledElsewhere() {
  const startedIn = relative(root, resolve(process.env.INIT_CWD ?? root));
  return startedIn.startsWith("..") || resolve(startedIn) === startedIn; // on another drive
}

async function build() {
  runNode(["scripts/run.mjs", process.argv[2] === "prepare" ? "page" : "install"]);
  rmSync(out, { recursive: true, force: true });
  runNode(["node_modules/@typescript/native/bin/tsc", "-p", "tsconfig.package.json"]);
  rewriteLazyImports();
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const manifest = { type: "module", version, sideEffects: ["./cli/node.js", "**/reflect_polyfill.js"] };
  writeFileSync(join(out, "package.json"), `${JSON.stringify(manifest)}\n`);
  const { buildCommonJs } = await import("./package_commonjs.mjs"); // needs the installed packages
  await buildCommonJs({ root, from: out, to: commonJs });
  movePublicTypes();
  chmodSync(join(out, "cli", "node.js"), 0o755);
}

/** tsc leaves the `.ts` extension on some calls of `import()`, despite `rewriteRelativeImportExtensions`. */
function rewriteLazyImports() {
  for (const name of readdirSync(out, { recursive: true }).filter((name) => name.endsWith(".js"))) {
    const code = readFileSync(join(out, name), "utf8");
    writeFileSync(join(out, name), code.replace(/(\bimport\("\.[^"]+)\.ts"/g, '$1.js"'));
  }
}

/**
 * Moves the declarations that the entry points import to the CommonJS copy, and deletes the others. The ES modules
 * re-export those declarations, so that a class has one type in a program that mixes both module kinds.
 */
function movePublicTypes() {
  const wanted = new Set(entries);
  for (const module of wanted) {
    const name = module.replace(/\.js$/, ".d.ts");
    const types = readFileSync(join(out, name), "utf8").replace(
      /(["'])(\.{1,2}\/[^"']+)\.ts\1/g,
      (_all, quote, path) => {
        wanted.add(posix.join(posix.dirname(module), `${path}.js`));
        return `${quote}${path}.js${quote}`;
      },
    );
    const head = entries.includes(module) ? '/// <reference lib="esnext.disposable" />\n' : ""; // for `using`
    writeFileSync(join(commonJs, name), head + types);
  }
  for (const name of readdirSync(out, { recursive: true })) {
    if (name.endsWith(".d.ts") && !name.startsWith("cjs")) rmSync(join(out, name));
  }
  for (const entry of entries)
    writeFileSync(join(out, entry.replace(/\.js$/, ".d.ts")), `export * from "../cjs/${entry}";\n`);
}

function runNode(args) {
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: ["ignore", 2, 2] }); // stdout is npm's
  if (status !== 0) fail(`${args[0]} failed`);
}

function fail(reason) {
  console.error(`proa: error: Cannot build the npm package: ${reason}`);
  process.exit(1);
}
