/** Three nodes of Dongting under its own benchmark client, whose reads use the lease of the leader. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../test/helpers/free_port.ts";
import { run } from "../../test/helpers/run.ts";
import { until } from "../../test/helpers/until.ts";
import type { Cluster } from "./cluster.ts";
import { Processes } from "./processes.ts";
import type { Result, Workload } from "./rows.ts";

const inside = ["--add-exports", "java.base/jdk.internal.misc=ALL-UNNAMED"];

/** `classes` is the directory with its compiled classes. */
export async function startDongting(classes: string): Promise<Pick<Cluster, "run" | "stop">> {
  const nodes = new Processes();
  const { directory, stop } = nodes;
  const ports = await freePorts(6);
  const ids = [1, 2, 3];
  const write = (name: string, lines: readonly string[]): string => {
    const path = join(directory, name);
    writeFileSync(path, `${lines.join("\n")}\n`);
    return path;
  };
  const listOf = (first: number): string => ids.map((id) => `${id},127.0.0.1:${ports[first + id - 1]}`).join(";");
  const group = ["group.1.stateMachine = dtkv", "group.1.nodeIdOfMembers = 1,2,3", "group.1.nodeIdOfObservers ="];
  const java = (main: string): string[] => [...inside, "-cp", classes, `com.github.dtprj.dongting.dist.${main}`];
  for (const id of ids) {
    const data = join(directory, `n${id}`);
    mkdirSync(data);
    const places = [`replicatePort = ${ports[id - 1]}`, `servicePort = ${ports[2 + id]}`, `dataDir = ${data}`];
    const config = write(`config${id}`, [`nodeId = ${id}`, ...places]);
    const servers = write(`servers${id}`, [`servers = ${listOf(0)}`, ...group]);
    nodes.start(["java", ...java("Bootstrap"), "-c", config, "-s", servers]);
  }
  const client = write("client", [`servers = ${listOf(3)}`]);
  const load = async ([name, callers]: Workload, seconds: number): Promise<Result> => {
    if (name !== "put" && name !== "get-lease") return {};
    const op = name === "put" ? name : "get";
    // Many callers would need as many threads; its benchmark keeps their requests in flight instead.
    const way = callers === 1 ? ["--sync", "--thread-count", "1"] : ["--async", "--max-pending", `${callers}`];
    const args = [...java("DtBenchmark"), "-s", client, "-g", "1", "--op", op, ...way, "--use-nanos"];
    const { stdout, stderr } = await run("java", [...args, "--duration", `${Math.ceil(seconds)}`]);
    const [, perSecond, micros] = /\[Final\] TPS: ([\d,]+),.* Avg: ([\d,]+) us/.exec(stdout) ?? [];
    if (perSecond === undefined || micros === undefined) throw new Error(`Dongting did not serve: ${stdout}${stderr}`);
    return { perSecond: numberIn(perSecond), meanMs: numberIn(micros) / 1000 };
  };
  await until("Dongting serves", () => load(["put", 1], 1).then(Boolean, () => false));
  return { run: load, stop };
}

function numberIn(text: string): number {
  return Number(text.replaceAll(",", ""));
}
