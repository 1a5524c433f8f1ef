/** `node:child_process` for tests. Every child gets the same fixed environment, and the option `env` adds to it. */
import * as native from "node:child_process";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { crashVariable } from "../../src/net/http/failure_boundary.ts";

export type { ChildProcess, ChildProcessByStdio, SpawnOptions } from "node:child_process";

/** The locations of programs and caches, and the settings of the test runner. */
const inherited = /^(PATH|TMPDIR|DENO_DIR|XDG_CACHE_HOME|PROA_E2E_\w+)$/;

/**
 * Most processes that tests start are short-lived, so code must run more often than usual before the JIT optimizes it.
 * This saves about a fifth of the CPU time.
 */
const seldomCompiled = {
  BUN_JSC_thresholdForJITAfterWarmUp: "5000",
  BUN_JSC_thresholdForOptimizeAfterWarmUp: "10000",
  BUN_JSC_thresholdForOptimizeAfterLongWarmUp: "1000",
  BUN_JSC_thresholdForOptimizeSoon: "1000",
  BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "1000000",
  BUN_JSC_numberOfGCMarkers: "1",
};
/**
 * The other cores are busy too, so background threads only add work. The release check keeps these threads, as users do.
 */
const singleThreaded = {
  BUN_JSC_useConcurrentGC: "0",
  BUN_JSC_useConcurrentJIT: "0",
  BUN_JSC_useWarmUpMarkedBlocks: "0",
  DENO_V8_FLAGS: "--single-threaded,--no-turbofan",
};
/** A short process on Node.js ends before the optimizing compiler pays off. `NODE_OPTIONS` does not accept these flags. */
export const nodeFlags = ["--no-opt", "--no-maglev", "--single-threaded", "--min-semi-space-size=16"] as const;
/** The compilers, etcd and other programs in Go then spend less time on garbage collection. */
const goSettings = { GOGC: "400" };
/** Benchmarks use these helpers without the test runner, and must measure the settings that users get. */
const isInTestRunner = process.env["NODE_ENV"] === "test";

export const fixedEnvironment = {
  ...(isInTestRunner && { ...seldomCompiled, ...goSettings }),
  ...(isInTestRunner && process.env["ALL_SETUPS"] !== "1" && singleThreaded),
  TEST_PROA_WARM_UP: "off", // for the nodes of 0.7.0 in mixed clusters
  TEST_PROA_REAL_NODE: "ignore",
  HOME: join(tmpdir(), `proa-test-home-${crypto.randomUUID()}`), // no contexts, no demo and no credentials
  XDG_CACHE_HOME: join(homedir(), ".cache"),
  SHELL: "/bin/sh",
  TZ: "UTC",
  AWS_EC2_METADATA_DISABLED: "true",
  [crashVariable]: "1",
  PROA_TRANSPORT: process.env["PROA_E2E_ONLY"],
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => inherited.test(name))),
};

/** What npm, micromamba and git also need: the user's configuration, registry, proxy and certificates. */
export const installerEnvironment = Object.fromEntries(
  Object.entries(process.env).filter(([name]) =>
    /^(HOME$|npm_config_|MAMBA|CONDA|GIT_CONFIG|SSL_)|_CA_|_proxy$/i.test(name),
  ),
);

export const spawn = withFixedEnvironment(native.spawn);
export const spawnSync = withFixedEnvironment(native.spawnSync);
export const execFileSync = withFixedEnvironment(native.execFileSync);

function withFixedEnvironment<F extends (program: string, args: string[], options: object) => unknown>(start: F): F {
  return ((program: string, args: string[], options: native.SpawnOptions = {}) => {
    const variables = Object.entries({ ...fixedEnvironment, ...options.env });
    const env = Object.fromEntries(variables.filter(([, value]) => value !== undefined));
    return start(program, args, { ...options, env });
  }) as F;
}
