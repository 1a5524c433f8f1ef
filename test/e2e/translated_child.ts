/**
 * Three nodes on machines of their own, whose addresses no other machine knows: a router translates those by which they are
 * reached, as container engines and clouds do. As root,
 *
 *     bun test/e2e/translated_child.ts tcp|udp [directory]
 *
 * where the directory holds the unpacked file systems of three containers, `1` to `3`, in which the nodes then run. Says
 * "ok" and what worked.
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { programOfNode } from "../helpers/binary.ts";
import { ProcessCluster } from "../cluster/process_cluster.ts";
import { enterNamespaces } from "./namespaces.ts";
import { system } from "./packet_filter.ts";
import { hostOf, RoutedNetwork } from "./routed_network.ts";

enterNamespaces(fileURLToPath(import.meta.url));
const [protocol, containers] = process.argv.slice(2);
const kind = protocol === "udp" ? "udp" : "tcp";
const { ids, place } = new RoutedNetwork(3, kind);
system("ip", "route", "add", "10.99.0.0/24", "via", hostOf(1)); // for what the router itself sends, until it is translated
for (const id of ids)
  for (const chain of ["PREROUTING", "OUTPUT"])
    system(
      "iptables",
      "-w",
      "-t",
      "nat",
      "-A",
      chain,
      "-d",
      reachedAt(id),
      "-j",
      "DNAT",
      "--to-destination",
      hostOf(id),
    );

const flags = ["--insecure", "--transport", kind, "--listen", "0.0.0.0", "--listen-client", "0.0.0.0"];
const programs = Object.fromEntries(ids.map((id) => [id, programIn(id)]));
const cluster = await ProcessCluster.start(3, flags, { ...place, hostOf: reachedAt, programs });
try {
  await expectDone(["kv", "put", "greeting", "hello"], "ok rev=2\n");
  await cluster.caughtUp();
  console.log("ok: a cluster");
  await cluster.kill(await cluster.leader());
  await expectDone(["kv", "put", "greeting", "again", "--timeout", "20s"], "ok rev=3\n");
  console.log("ok: another leader");
} catch (error) {
  for (const id of ids) console.error(`--- node ${id}\n${cluster.log(id).slice(-2000)}`);
  throw error;
} finally {
  await cluster.stop();
}
process.exit(0);

/** An address that no machine has. */
function reachedAt(id: number): string {
  return `10.99.0.${id}`;
}

function programIn(id: number): readonly string[] {
  const machine = ["ip", "netns", "exec", `node${id}`];
  if (containers === undefined) return [...machine, programOfNode(id)];
  const script =
    'mount -t proc none "$0/proc" && mount --bind /dev "$0/dev" && exec chroot --userspec=65532:65532 "$0" /usr/bin/proa "$@"';
  return [
    ...machine,
    "unshare",
    "--mount",
    "--pid",
    "--fork",
    "--kill-child",
    "sh",
    "-c",
    script,
    join(containers, `${id}`),
  ];
}

async function expectDone(command: readonly string[], output: string): Promise<void> {
  const { stdout, stderr } = await cluster.proa(command);
  if (stdout !== output) throw new Error(`proa ${command.join(" ")}: ${stdout}${stderr}`);
}
