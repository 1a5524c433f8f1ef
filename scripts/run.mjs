/**
 * Implements `npm start` and `npm test` on a machine that has only Node.js and npm (or Bun): installs the packages of
 * the lockfile, then hands over to Bun. Imports only Node.js built-ins, because it runs before the install.
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = dirname(dirname(fileURLToPath(import.meta.url)));
/** The npm package gives the executable this name on every platform. */
const bun = join(root, "node_modules", "bun", "bin", "bun.exe");
const binary = join(root, "dist", process.platform === "win32" ? "proa.exe" : "proa");
/**
 * Tests also wait, so more files run in parallel than there are CPUs, slowest first. Each further process has to compile
 * the code under test again, so there are only enough to keep the CPUs busy.
 */
const filesPerCpu = { test: 1.5, "test:long": 2.5 };
/** The waits of a test fail when progress stops, so this limit only ends a test that hangs outside a wait. */
const hangLimit = "--timeout=600000";
const timings = ["--timings=test/timings.json", "--preload", "./test/helpers/cpu_time.ts"];
const tests = ["test", hangLimit, "--no-isolate", ...timings];
/** Writes the CPU time of each file to test/timings.json. */
const recordFlag = "--update-timings";
/** An exception that a node would only log and count fails the test. The AWS SDK must not ask the host for a role. */
const testEnvironment = { TEST_PROA_CRASH_ON_INTERNAL_ERROR: "1", AWS_EC2_METADATA_DISABLED: "true" };
/** The folder of a test says when it runs. `npm test` runs all other folders. */
const longTests = ["test/long/", "test/e2e/"];
const browserTests = "test/browser/";
const tidyTests = "test/tidy/"; // `npm run check` runs them
const extendedTests = ["test/extended/", "test/platforms/"];
const [verb, ...rest] = process.argv.slice(2);
const hasFiles = rest.some((word) => word.includes("test/"));
const ignored = [...longTests, browserTests, tidyTests, ...extendedTests].map(
  (path) => `--path-ignore-patterns=${path}**`,
);
const startedBy = ancestors();

switch (verb) {
  case "install":
    install();
    buildPage();
    break;
  case "page":
    installBun();
    buildPage();
    break;
  case "start":
    install();
    build();
    handOver(binary, ["demo", ...rest]);
    break;
  case "test":
    await runTests(ignored);
    break;
  case "test:long":
    await runTests(longTests);
    break;
  default:
    fail(`Cannot run ${verb ?? "nothing"}: the commands are install, page, start, test and test:long`);
}

/** `selection` applies unless the arguments name files. */
async function runTests(selection) {
  // Bun ignores a name that matches nothing, as long as another one matches.
  const missing = rest.find((word) => /^(\.\/)?test\/.*(\.ts|\/)$/.test(word) && !existsSync(join(root, word)));
  if (missing !== undefined) fail(`Cannot run ${missing}: it does not exist`);
  install();
  build();
  const { startCpuReport } = await import("./cpu_report.mjs");
  const { engineSettings } = await import("./engine_settings.mjs");
  const report = startCpuReport({ records: rest.includes(recordFlag), isSerial: rest.includes("--parallel=1") });
  const parallel = `--parallel=${Math.ceil(filesPerCpu[verb] * availableParallelism())}`;
  const args = [...tests, parallel, ...(hasFiles ? [] : selection), ...rest.filter((word) => word !== recordFlag)];
  handOver(bun, args, { settings: { ...engineSettings, ...testEnvironment }, env: report.env, onExit: report.finish });
}

/** Builds the web page and then the executable, each only if it is out of date. */
function build() {
  buildPage();
  run(bun, ["scripts/build.ts"]);
}

function buildPage() {
  run(bun, ["scripts/build_page.ts"]);
}

/** Skips the install if everything is present, so that a second start is fast and works offline. */
function install() {
  if (!isInstalled()) {
    console.error("proa: installing the packages of package-lock.json");
    if (process.versions.bun !== undefined) run(process.execPath, ["install", "--frozen-lockfile"]);
    else npm(["ci", "--include=dev", "--dry-run=false", "--no-audit", "--no-fund", "--loglevel=error"]);
  }
  installBun();
}

function installBun() {
  if (bunRuns()) return;
  // The package installs the executable with its own script, which npm skips if scripts are disabled.
  run(process.execPath, [join("node_modules", "bun", "install.js")]);
  if (!bunRuns()) fail(`Cannot run ${bun}: the npm package "bun" brings no executable for this machine`);
}

/** Whether every non-optional package in the lockfile is installed in the locked version. */
function isInstalled() {
  const { packages } = readJson("package-lock.json");
  return Object.entries(packages).every(
    ([path, { version, optional }]) =>
      path === "" || optional === true || readJson(join(path, "package.json"))?.version === version,
  );
}

function bunRuns() {
  return spawnSync(bun, ["--version"], { stdio: "ignore" }).status === 0;
}

/** Runs the npm that started us, or else the one in PATH (a `.cmd` file on Windows, which needs a shell). */
function npm(args) {
  const started = process.env.npm_execpath;
  if (started?.endsWith(".js")) run(process.execPath, [started, ...args]);
  else run("npm", args, { shell: process.platform === "win32" });
}

/** Runs a step to completion. If it fails, exits with its status. */
function run(command, args, options = {}) {
  // Steps write to stderr, because stdout belongs to the program that the user asked for.
  const { status, signal, error } = spawnSync(command, args, { cwd: root, stdio: ["ignore", 2, 2], ...options });
  if (error !== undefined) fail(`Cannot run ${command}: ${error.message}`);
  if (signal !== null) process.kill(process.pid, signal);
  if (status !== 0) process.exit(status ?? 1);
}

/**
 * Runs the last step on our terminal, forwards the signals that it would not receive otherwise, and exits as it does. A
 * terminal sends Ctrl-C to both processes, so it must not be forwarded in that case. A signal sent to us alone (by a
 * supervisor or a script) is forwarded once. `settings` are defaults for the child's environment, and `env` overrides
 * it.
 */
function handOver(command, args, { settings, env, onExit } = {}) {
  let child = null;
  let told = false;
  const tell = (name) => {
    if (!told) child.kill(name);
    told = true;
  };
  // Installed before the spawn, so that a signal that arrives during startup is forwarded too.
  process.on("SIGTERM", tell);
  for (const name of ["SIGINT", "SIGHUP"]) {
    process.on(name, () => {
      if (!process.stdin.isTTY && !process.stdout.isTTY) tell(name);
    });
  }
  child = spawn(command, args, { cwd: root, stdio: "inherit", env: { ...settings, ...process.env, ...env } });
  if (startedBy !== null) setInterval(() => ancestors() === startedBy || tell("SIGTERM"), 250).unref();
  child.on("error", (error) => fail(`Cannot run ${command}: ${error.message}`));
  child.on("exit", (status, signal) => {
    onExit?.();
    if (signal === null) process.exit(status ?? 1);
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
}

/**
 * Returns a value that changes when the npm that started us is killed, with or without its intermediate shell. Neither
 * notifies us, and the child would run forever. Null if npm did not start us.
 */
function ancestors() {
  if (process.env.npm_lifecycle_event === undefined) return null;
  const parent = process.ppid;
  try {
    if (!readFileSync(`/proc/${parent}/cmdline`, "latin1").includes("\0-c\0")) return `${parent}`;
    const fields = readFileSync(`/proc/${parent}/stat`, "latin1").split(") ").at(-1).split(" ");
    return `${parent} ${fields[1]}`; // the shell's parent is npm
  } catch {
    return `${parent}`; // no /proc; on such systems the shell execs us, so npm is the parent
  }
}

/** The parsed file, or undefined if it does not exist. */
function readJson(path) {
  try {
    return JSON.parse(readFileSync(join(root, path), "utf8"));
  } catch (error) {
    if (error.code === "ENOENT") return undefined;
    throw error;
  }
}

function fail(message) {
  console.error(`proa: error: ${message}`);
  process.exit(1);
}
