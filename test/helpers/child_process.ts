/** `node:child_process` for tests. Every child gets the same fixed environment, and the option `env` adds to it. */
import * as native from "node:child_process";
import { homedir, tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { crashVariable } from "../../src/net/http/failure_boundary.ts";

export type { ChildProcess, ChildProcessByStdio, SpawnOptions } from "node:child_process";

/** The locations of programs and caches, and the settings of the test runner. */
const inherited = /^(PATH|TMPDIR|DENO_DIR|XDG_CACHE_HOME|BUN_JSC_(threshold\w+|numberOfGCMarkers)|PROA_E2E_\w+)$/;

export const fixedEnvironment = {
  TEST_PROA_WARM_UP: "off",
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
