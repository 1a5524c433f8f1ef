/** A node on a default port takes precedence over the demo. The tests have a network namespace, and so the default ports. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { leftOut, missing } from "../helpers/tools.ts";
import { withHosts } from "./host.ts";

const reason = missing(["unshare", "ip"], { root: true });
const library = fileURLToPath(new URL("../../src/connect.ts", import.meta.url));
const program = `const { connectFromEnv } = await import(${JSON.stringify(library)});
await using client = connectFromEnv();
console.log((await client.get("name")).text);`;

/** Runs `script`, in which `where` prints the cluster that the library and a command reach. */
function expectOutput(script: string, expected: string): () => Promise<void> {
  return withHosts(async (host) => {
    writeFileSync(join(host.home, "where.ts"), program);
    writeFileSync(
      join(host.home, "test.sh"),
      `ip link set lo up; unset TEST_PROA_REAL_NODE
      where() { echo $(${process.execPath} where.ts) $(proa get name); }
      start() { proa node start --data real --detach -q; proa put name real -e 127.0.0.1:5001 -q; }
      ${script}`,
    );
    expect(await host.ok("unshare --net --pid --fork --mount-proc --kill-child sh -e test.sh")).toBe(expected);
  });
}

test.skipIf(reason !== null)(
  `a node takes precedence over a later demo, also while it is stopped, unless the demo is selected${leftOut(reason)}`,
  expectOutput(
    `start; proa demo up --nodes 1 --secure | grep '^select'
    (eval "$(proa demo env)"; proa put name demo -q; where); where
    proa node stop --data real -q; proa get name --timeout 1s 2>/dev/null || echo unreachable
    proa demo up -q; where`,
    `select     eval "$(proa demo env)"\ndemo demo\nreal real\nunreachable\ndemo demo`,
  ),
);

test.skipIf(reason !== null)(
  `a later node takes precedence over a demo on other ports, and another demo does not${leftOut(reason)}`,
  expectOutput(
    `proa demo up --nodes 1 --dir other -q; proa demo up --nodes 1 -q; proa put name demo -q -e 127.0.0.1:5011; where
    proa demo down --dir other -q; start; where
    proa node stop --data real -q; proa demo up -q; proa node start --existing --data real --init --detach >/dev/null 2>&1
    proa context use --none -q; proa get name 2>&1 | grep -o "requires TLS"`,
    "demo demo\nreal real\nrequires TLS",
  ),
);
