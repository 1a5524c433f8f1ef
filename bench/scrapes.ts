/**
 * What scrapes of /metrics cost a cluster under full load: in one run, slices with many scrapes a second on every node take
 * turns with slices without any, and the processor time that the nodes take for a put is compared between neighbours: under
 * full load it decides how many puts there are, and it does not depend on what else the machine does.
 *
 *     bun bench/scrapes.ts [scrapes a second] [pairs of slices]
 */
import { readFileSync } from "node:fs";
import { RealCluster } from "../test/e2e/cluster.ts";
import { sleep } from "../src/lib/sleep.ts";

const [rate = 50, pairs = 20] = process.argv.slice(2).map(Number);
const sliceMs = 2000;
/** How often Prometheus asks, as docs/operating/monitoring.md has it: every 5 s. */
const usualRate = 0.2;

const state = { ends: false };
const cluster = await RealCluster.start();
const pids = await Promise.all(cluster.ids.map((id) => cluster.pidOf(id)));
try {
  void keepBusy();
  await sleep(4000); // until the compilers have seen everything
  const ratios: number[] = [];
  for (let pair = 0; pair < pairs; pair++) {
    const isFirst = pair % 2 === 0;
    const a = await timeWith(isFirst ? rate : 0);
    const b = await timeWith(isFirst ? 0 : rate);
    ratios.push(isFirst ? b / a : a / b);
    console.log(`${Math.round(a)} and ${Math.round(b)} µs for a put, ratio ${(ratios.at(-1) ?? 0).toFixed(3)}`);
  }
  const sorted = ratios.filter(Number.isFinite).toSorted((a, b) => a - b);
  const median = sorted[Math.floor(sorted.length / 2)] ?? 1;
  const quartiles = [0.25, 0.75].map((share) => (sorted[Math.floor(sorted.length * share)] ?? 1).toFixed(3));
  const cost = ((1 - median) * usualRate) / rate;
  console.log(
    `${rate} scrapes a second on each node leave ${median.toFixed(3)} of the puts (half of all pairs: ${quartiles.join(" to ")})`,
  );
  console.log(`one in 5 s costs ${(100 * cost).toFixed(4)} %`);
} finally {
  state.ends = true;
  await cluster.stop();
}

/** A run ends where the leader changes, as it may on a busy machine: then another begins. */
async function keepBusy(): Promise<void> {
  while (!state.ends) await cluster.proa(["bench", "--in-flight", "2000", "--duration", "1h", "--quiet"]);
}

/** Microseconds of processor time that the nodes take for a put while each is scraped `perSecond` times a second. */
async function timeWith(perSecond: number): Promise<number> {
  const scrapes = { ends: false };
  const scraping = perSecond === 0 ? [] : cluster.ids.map((id) => scrape(cluster.endpoint(id), perSecond, scrapes));
  const [putsBefore, timeBefore] = [await revision(), processorTime()];
  await sleep(sliceMs);
  const [putsAfter, timeAfter] = [await revision(), processorTime()];
  scrapes.ends = true;
  await Promise.all(scraping);
  return (timeAfter - timeBefore) / (putsAfter - putsBefore);
}

/** Of all nodes together, user and system, in microseconds. Linux counts it in hundredths of a second. */
function processorTime(): number {
  const ticks = pids.map((pid) => {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8")
      .replace(/^.*\) /, "")
      .split(" ");
    return Number(fields[11]) + Number(fields[12]);
  });
  return ticks.reduce((sum, count) => sum + count, 0) * 10_000;
}

async function scrape(endpoint: string, perSecond: number, scrapes: { readonly ends: boolean }): Promise<void> {
  while (!scrapes.ends) {
    const next = sleep(1000 / perSecond);
    await (await fetch(`http://${endpoint}/metrics`)).text();
    await next;
  }
}

async function revision(): Promise<number> {
  const response = await fetch(`http://${cluster.endpoint(1)}/api/status`);
  return ((await response.json()) as { readonly revision: number }).revision;
}
