/** The `Runtime` implementation for Bun. */
import { settingsOfNodes, useSettingsOfNodes } from "./bun_settings.ts";
import { openBunSqlite } from "./bun_sqlite.ts";
import { listenBun, serveBun } from "./bun_tcp.ts";
import { openBunUdp } from "./bun_udp.ts";
import type { Runtime } from "./runtime.ts";

/** Where Bun mounts the modules inside a compiled executable, on Linux and macOS and on Windows. */
const compiledRoots = ["/$bunfs/", "B:/~BUN", "B:\\~BUN"];

const isCompiled = compiledRoots.some((root) => Bun.main.startsWith(root));
const self = isCompiled ? [] : [Bun.main];

export const bunRuntime: Runtime = {
  name: "bun",
  version: Bun.version,
  self: [process.execPath, ...self],
  prepareToServe: (memory = "normal") => {
    Bun.unsafe.setJITPolicy(1);
    useSettingsOfNodes([...(self.length === 0 ? [] : process.execArgv), ...self, ...process.argv.slice(2)], memory);
  },
  nodeEnvironment: settingsOfNodes,
  openSqlite: openBunSqlite,
  serve: serveBun,
  listen: listenBun,
  openUdp: openBunUdp,
  openSocketFunctions: async () => (await import("./bun_sockets.ts")).openSocketFunctions(),
};
