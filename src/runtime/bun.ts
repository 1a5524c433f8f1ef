/** The `Runtime` implementation for Bun. */
import { openBunAcls } from "./bun_acls.ts";
import { nodeEngineSettings, applyEngineSettings, shortenDnsCache, usableSettings } from "./bun_settings.ts";
import { openBunSqlite } from "./bun_sqlite.ts";
import { listenBun, serveBun } from "./bun_tcp.ts";
import { openBunUdp } from "./bun_udp.ts";
import { bunWindowsFunctions } from "./bun_windows.ts";
import type { Launcher } from "./launcher.ts";
import type { Runtime } from "./runtime.ts";
import { provideAclFunctions } from "../lib/acl.ts";
import { provideWindowsFunctions } from "../lib/windows.ts";

/** Functions that a later version of Bun may lack. `shrink` is deprecated, but nothing has replaced it. */
const unstable: { shrink?(): void; readonly unsafe?: { setJITPolicy?(scale: number): void } } = Bun;

if (process.platform === "win32") provideWindowsFunctions(bunWindowsFunctions);
provideAclFunctions(openBunAcls);

const self = Bun.isStandaloneExecutable ? [] : [Bun.main];
let nodeEnvironment: Runtime["nodeEnvironment"] | undefined;
let launcher: Promise<Launcher> | undefined;

export const bunRuntime: Runtime = {
  name: "bun",
  version: Bun.version,
  self: [process.execPath, ...self],
  collectGarbage: () => Bun.gc(true),
  ...(unstable.shrink && { discardCode: () => unstable.shrink?.() }),
  prepareToServe: (memory = "normal", mayReexecute = true) => {
    resetJitPolicy();
    if (mayReexecute)
      applyEngineSettings([...(self.length === 0 ? [] : process.execArgv), ...self, ...process.argv.slice(2)], memory);
  },
  shortenDnsCache,
  get nodeEnvironment() {
    return (nodeEnvironment ??= usableSettings(nodeEngineSettings));
  },
  openSqlite: openBunSqlite,
  serve: serveBun,
  listen: listenBun,
  openUdp: openBunUdp,
  openSocketFunctions: async () => (await import("./bun_sockets.ts")).openSocketFunctions(),
  launcher: () => (launcher ??= openLauncher()),
};

/** Restores the default JIT thresholds, which the executable raises for short commands (scripts/build.ts). */
export function resetJitPolicy(): void {
  unstable.unsafe?.setJITPolicy?.(1);
}

async function openLauncher(): Promise<Launcher> {
  const { portableLauncher } = await import("./launcher.ts");
  if (process.platform !== "linux") return portableLauncher;
  // It fails without /proc, with an old C library, and under a memory limit that leaves no room for compiled code.
  return import("./bun_launcher.ts").then(({ BunLauncher }) => new BunLauncher()).catch(() => portableLauncher);
}
