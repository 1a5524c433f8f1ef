/** The banner of a demo that is ready. */
import type { Context } from "../../context.ts";
import { leaderOf, type LocalCluster } from "../../../src/demo/cluster.ts";
import { faultLine } from "../../../src/faults/fault_text.ts";
import { readFaults } from "../../../src/demo/fault_files.ts";
import { etcdPorts } from "../../../src/demo/cluster_file.ts";
import { formatHostPort } from "../../../src/api/server_list.ts";
import { clientCommand, clusterJson, demoCommand, warnOfOthers } from "./cluster.ts";
import { demoDashboard } from "../ui/address.ts";
import type { Started } from "./start.ts";

/** Prints the nodes, addresses and suggested commands, as JSON or in at most eight lines. */
export async function announce(cluster: LocalCluster, started: Started, context: Context): Promise<void> {
  const states = await cluster.states();
  const dashboard = await dashboardOf(cluster, started);
  const json = {
    ...clusterJson(cluster, started.file, states),
    already_up: started.already,
    dashboard,
  };
  context.output.confirmation(
    json,
    bannerLines(cluster, { ...started, dashboard }, leaderOf(states), context).join("\n"),
  );
  const faults = faultLine(readFaults(cluster.layout.faultsDirectory));
  const paused = states.filter(({ isPaused }) => isPaused).map(({ server }) => `node ${String(server.id)} paused`);
  const broken = [...paused, ...(faults === "" ? [] : [faults])].join("; ");
  if (broken !== "") {
    context.output.note(
      `warning: faults are still active: ${broken}; heal with: ${demoCommand(cluster, "heal", context)}`,
    );
  }
  warnOfOthers(cluster, started.file, context);
}

/** The dashboard URL of the first node, ready to open in a browser. */
async function dashboardOf(cluster: LocalCluster, { file }: Started): Promise<string> {
  const [first] = file.servers;
  return first === undefined ? "" : demoDashboard(cluster, formatHostPort(first.service));
}

function bannerLines(
  cluster: LocalCluster,
  { file, already, fresh, portTaken, dashboard }: Started & { readonly dashboard: string },
  leader: number | null,
  context: Context,
): readonly string[] {
  const { servers } = file;
  const etcd = etcdPorts(file);
  const { directory } = cluster.layout;
  const client = clientCommand(cluster, file, context);
  const count = servers.length === 1 ? "one node" : `${String(servers.length)} nodes`;
  const led = leader === null ? "" : `, node ${String(leader)} leads`;
  const past = already ? ", already running" : fresh ? "" : ", using existing data";
  return [
    `demo: ${count}${file.secure === true ? " with TLS" : ""}${led}${past}`,
    `dashboard  ${dashboard}`,
    `service    ${servers.map(({ service }) => formatHostPort(service)).join(" ")}`,
    `replicate  ${servers.map(({ replicate }) => formatHostPort(replicate)).join(" ")}`,
    ...(etcd.length === 0 ? [] : [`etcd       ${etcd.map((port) => `127.0.0.1:${String(port)}`).join(" ")}`]),
    ...(portTaken === null ? [] : [`           not the default ports, because ${String(portTaken)} is in use`]),
    `data       ${directory}/n1${servers.length === 1 ? "" : ` to n${String(servers.length)}`}, logs ${file.secure === true ? "and certificates " : ""}in the same directory`,
    `try        ${client} kv put greeting hello`,
    `           ${demoCommand(cluster, "kill leader", context)}`,
  ];
}
