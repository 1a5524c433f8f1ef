/** Runs the function `follow` of the guide for other languages, as the page shows it, against real nodes. */
import { expect, test } from "bun:test";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { withEmbedded } from "../cluster/embedded_cluster.ts";
import { spawn } from "../helpers/child_process.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { python, savePrograms } from "../long/other_languages.ts";

const guide = readFileSync(join(import.meta.dirname, "../../docs/guides/other_languages.md"), "utf8");
const noPython = missing([python]);
const program = `import sys
from follow import follow
for config in follow(sys.argv[1:], "app/"): print(config, flush=True)`;

test.skipIf(noPython !== null)(`Python gets each configuration once, also if its node dies${leftOut(noPython)}`, () =>
  withEmbedded(async (cluster) => {
    const client = cluster.client();
    savePrograms(guide, cluster.directory);
    await client.apply("app/", { debug: false, port: 1 });
    const nodes = cluster.ids.map((id) => `http://${cluster.endpoint(id)}`);
    const child = spawn(python, ["-c", program, ...nodes], { cwd: cluster.directory });
    const closed = once(child, "close");
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    const errors = createInterface(child.stderr)[Symbol.asyncIterator]();
    try {
      expect((await lines.next()).value).toBe("{'debug': False, 'port': 1}");
      await client.put("app/port", "2");
      expect((await lines.next()).value).toBe("{'debug': False, 'port': 2}");
      await cluster.kill(1);
      expect((await errors.next()).value).toContain(nodes[0]);
      await cluster.leader([2, 3]);
      await client.put("app/port", "3");
      expect((await lines.next()).value).toBe("{'debug': False, 'port': 3}");
    } finally {
      child.kill();
      await closed;
    }
  }),
);
