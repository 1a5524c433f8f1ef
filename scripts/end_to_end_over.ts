/**
 * Runs the end-to-end tests with clusters that have one protocol to talk by, in a network namespace (as root):
 *
 *     bun scripts/end_to_end_over.ts udp [test files]
 *     bun scripts/end_to_end_over.ts tcp [test files]
 *
 * Every packet of the other protocol to a replicate port is dropped. Default: all files of test/browser, test/e2e
 * and test/long that start real nodes as ProcessCluster does. Ends with the status of the tests.
 */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { onlyProtocol } from "../test/cluster/process_cluster.ts";
import { enterNamespaces } from "../test/e2e/namespaces.ts";

const folders = ["browser", "e2e", "long"].map((name) => fileURLToPath(new URL(`../test/${name}/`, import.meta.url)));

enterNamespaces(fileURLToPath(import.meta.url));
const [protocol = "udp", ...named] = process.argv.slice(2);
if (protocol !== "udp" && protocol !== "tcp") throw new Error(`Cannot run over ${protocol}: udp and tcp are there`);
const { status } = spawnSync(
  process.execPath,
  ["test", "--timeout", "600000", ...(named.length > 0 ? named : filesWithClusters())],
  { stdio: "inherit", env: { ...process.env, PROA_TRANSPORT: protocol, [onlyProtocol]: protocol } },
);
process.exit(status ?? 1);

/** These say themselves which protocol, or which release, they are for. */
const others = ["deno_node_test.ts", "upgrade_test.ts"];

function filesWithClusters(): readonly string[] {
  return folders
    .flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)))
    .filter((path) => path.endsWith("_test.ts") && !others.includes(basename(path)))
    .filter((path) => /ProcessCluster|withCluster/.test(readFileSync(path, "utf8")));
}
