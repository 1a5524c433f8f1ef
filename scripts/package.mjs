/**
 * Compiles the npm package to `dist/npm`: JavaScript for Bun, Deno and Node.js, and the public type declarations. npm
 * runs this script before it packs a clone, and with the argument `prepare` after it installs the dependencies.
 */
import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const out = join(root, "dist", "npm");
/** The public entry points. */
const entries = ["src/mod.js", "src/connect.js", "src/raft_library.js", "src/raft_testing.js"];

if (process.argv[2] !== "prepare" || isInstalledElsewhere()) build();
else if (existsSync(join(root, "node_modules", "bun"))) runNode(["scripts/run.mjs", "page"]);

/** npm also runs `prepare` for `npm ci` in a clone, where the slow package build is not needed. */
function isInstalledElsewhere() {
  const startedIn = relative(root, resolve(process.env.INIT_CWD ?? root));
  return startedIn.startsWith("..") || resolve(startedIn) === startedIn; // on another drive
}

function build() {
  runNode(["scripts/run.mjs", process.argv[2] === "prepare" ? "page" : "install"]);
  rmSync(out, { recursive: true, force: true });
  runNode(["node_modules/@typescript/native/bin/tsc", "-p", "tsconfig.package.json"]);
  rewriteLazyImports();
  keepPublicTypes();
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  writeFileSync(join(out, "package.json"), `${JSON.stringify({ type: "module", version })}\n`);
  chmodSync(join(out, "cli", "node.js"), 0o755);
}

/** tsc leaves the `.ts` extension on some calls of `import()`, despite `rewriteRelativeImportExtensions`. */
function rewriteLazyImports() {
  for (const name of readdirSync(out, { recursive: true }).filter((name) => name.endsWith(".js"))) {
    const code = readFileSync(join(out, name), "utf8");
    writeFileSync(join(out, name), code.replace(/(\bimport\("\.[^"]+)\.ts"/g, '$1.js"'));
  }
}

/** Deletes the declarations that no entry point imports, and rewrites the imports of the others to `.js`. */
function keepPublicTypes() {
  const wanted = new Set();
  const waiting = entries.map((entry) => join(out, entry));
  for (let module = waiting.pop(); module !== undefined; module = waiting.pop()) {
    const file = module.replace(/\.js$/, ".d.ts");
    if (wanted.has(file)) continue;
    wanted.add(file);
    const types = readFileSync(file, "utf8").replace(/(["'])(\.{1,2}\/[^"']+)\.ts\1/g, (_all, quote, path) => {
      waiting.push(join(dirname(file), `${path}.js`));
      return `${quote}${path}.js${quote}`;
    });
    writeFileSync(file, types);
  }
  for (const entry of entries) {
    const file = join(out, entry.replace(/\.js$/, ".d.ts"));
    writeFileSync(file, `/// <reference lib="esnext.disposable" />\n${readFileSync(file, "utf8")}`); // for `using`
  }
  for (const name of readdirSync(out, { recursive: true })) {
    const file = join(out, name);
    if (name.endsWith(".d.ts") && !wanted.has(file)) rmSync(file);
  }
}

function runNode(args) {
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: ["ignore", 2, 2] }); // stdout is npm's
  if (status !== 0) fail(`${args[0]} failed`);
}

function fail(reason) {
  console.error(`proa: error: Cannot build the npm package: ${reason}`);
  process.exit(1);
}
