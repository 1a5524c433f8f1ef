/** `startNode` and `startReplica` reject the options that they would ignore. */
import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { startNode } from "../../src/mod.ts";
import { startReplica } from "../../src/raft_library.ts";
import { freePorts } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

const machine = () => ({ apply: () => null, query: () => null, snapshot: () => null, restore: () => undefined });
const entryPoints = {
  startNode,
  startReplica: (options: Parameters<typeof startNode>[0]) => startReplica({ ...options, machine }),
};

for (const [name, start] of Object.entries(entryPoints)) {
  test(`${name} rejects invalid, misspelt and ignored options, and accepts a program's own fields`, () =>
    inTempDirectory(async (directory) => {
      const [peer, service] = await freePorts(2);
      const options = { id: 1, servers: `1,127.0.0.1:${peer},127.0.0.1:${service}`, data: join(directory, "data") };
      const outcomeOf = (fields: object): Promise<string> =>
        start({ ...options, ...fields }).then((node) => node.stop().then(() => "started"), String);
      for (const [fields, message] of [
        [{ existing: "true" }, "existing must be true or false"],
        [{ exisiting: true }, "did you mean existing?"],
        [{ TLS: { cert: "n.crt" } }, "did you mean tls?"],
        [{ tls: { cert: "n.crt", mode: "on" } }, "tls.mode must be"],
        [{ allowedHosts: "kv" }, "allowedHosts must be"],
        [{ auditLog: "audit.log" }, "no option auditLog"],
        [{ audit_log: "audit.log" }, "no option audit_log"],
        [{ clusterKey: "secret" }, "clusterKey"],
        [{ cert: "n.crt" }, "no option cert"],
        [{ init: true }, "no option init"],
        [{ learners: [2] }, "no option learners"],
      ] as const)
        expect([fields, await outcomeOf(fields)]).toEqual([fields, expect.stringContaining(message)]);
      expect(existsSync(options.data)).toBe(false);
      const own = { name: "shop", port: 80, logLevel: "debug", members: ["ada"], init: () => null, auditWrites: false };
      expect(await outcomeOf({ ...own, heartbeat: 50, heartbeatMs: 50 })).toBe("started");
    }));
}
