/** Three nodes that do only what a replicated put must do, in Go or on Bun. They use neither TLS nor users. */
import { join } from "node:path";
import { freePorts } from "../../test/helpers/free_port.ts";
import { until } from "../../test/helpers/until.ts";
import { processorMicros } from "../cpu_time.ts";
import type { Cluster } from "./cluster.ts";
import { goLoad, goProgram } from "./go_load.ts";
import { Processes } from "./processes.ts";
import type { Result, Workload } from "./rows.ts";

export async function startFloor(language: "Go" | "Bun", delayMs: number): Promise<Pick<Cluster, "run" | "stop">> {
  const processes = new Processes();
  const [leader = "", ...others] = (await freePorts(5)).map((port) => `127.0.0.1:${port}`);
  const [followers, relays] = [others.slice(0, 2), others.slice(2)];
  const program =
    language === "Go" ? [goProgram, "floor"] : [process.execPath, join(import.meta.dirname, "bare_bun.ts")];
  const start = (address: string, peers: readonly string[] = []): number =>
    processes.start([...program, join(processes.directory, address), address, ...peers]);
  const pids = followers.map((address) => start(address));
  const puts = (address: string, seconds: number): Promise<Result> =>
    goLoad(["floor-put"], { endpoints: [address], ca: null, seconds }, processes.signal);
  for (const follower of followers) await until("the follower listens", () => puts(follower, 0).then(Boolean));
  const routes = relays.map((relay, at) => `${relay}=${followers[at]}`);
  if (delayMs > 0) processes.start([goProgram, `-seconds=${delayMs / 1000}`, "relay", ...routes]);
  pids.push(start(leader, delayMs > 0 ? relays : followers));
  const run = async ([name, callers]: Workload, seconds: number): Promise<Result> => {
    if (name !== "first-puts" && (name !== "put" || callers !== 1)) return {};
    const before = processorMicros(pids);
    const result = await puts(leader, seconds);
    return { ...result, cpuMicros: (processorMicros(pids) - before) / (result.operations ?? NaN) };
  };
  return { run, stop: processes.stop };
}
