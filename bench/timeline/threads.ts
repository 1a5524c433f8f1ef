/** Where the processor time of a request goes while many are under way: then no hop decides how many there are, but what all of them take. */
import { readdirSync } from "node:fs";
import type { BenchJson } from "../../cli/commands/bench/report.ts";
import { RealCluster } from "../../test/e2e/cluster.ts";
import { proaBinary } from "../../test/helpers/binary.ts";
import { processorTimeIn } from "../cpu_time.ts";

/** What one kind of thread takes for a request. Microseconds. */
export interface Share {
  readonly who: string;
  readonly program: number;
  readonly system: number;
}

/** What the engine, the runtime and the allocator call their threads, and what those do. */
const kinds: readonly (readonly [RegExp, string])[] = [
  [/^JIT/, "compiler"],
  [/^(Heap|GC|JSC)/, "garbage collector"],
  [/Pool/, "disk"],
];

/** `options` are those of `proa bench`. Nodes are warm before it counts. */
export async function timeThreads(
  options: readonly string[],
): Promise<{ readonly perSecond: number; readonly shares: readonly Share[] }> {
  const cluster = await RealCluster.start(3);
  try {
    const bench = (seconds: number): { readonly result: BenchJson; readonly client: Share } => {
      const args = ["bench", ...options, "--duration", `${seconds}s`, "--warmup", "1ms", "--json"];
      const env = { ...process.env, PROA_ENDPOINTS: cluster.endpoints };
      const { stdout, resourceUsage } = Bun.spawnSync([proaBinary(), ...args], { env });
      const { user, system } = resourceUsage.cpuTime;
      return {
        result: JSON.parse(stdout.toString()),
        client: { who: "client", program: Number(user), system: Number(system) },
      };
    };
    bench(5);
    const leader = await cluster.leader();
    const pids = await Promise.all(cluster.ids.map((id) => cluster.pidOf(id)));
    const before = pids.map(sharesOf);
    const { result, client } = bench(5);
    const after = pids.map(sharesOf);
    const taken = after.flatMap((shares, place) => {
      const role = place === leader - 1 ? "leader" : "followers";
      return shares.map((share) => {
        const old = before[place]?.find(({ who }) => who === share.who) ?? { program: 0, system: 0 };
        const [program, system] = [share.program - old.program, share.system - old.system];
        return { who: `${role}: ${share.who}`, program, system };
      });
    });
    const shares = summed([client, ...taken]);
    const each = (micros: number): number => micros / result.ok;
    return {
      perSecond: result.ops_per_s,
      shares: shares.map(({ who, program, system }) => ({ who, program: each(program), system: each(system) })),
    };
  } finally {
    await cluster.stop();
  }
}

/** What the threads of a process took since they began, by their kind. */
function sharesOf(pid: number): readonly Share[] {
  const tasks = `/proc/${pid}/task`;
  return summed(
    readdirSync(tasks).map((id) => {
      const { name, program, system } = processorTimeIn(`${tasks}/${id}`);
      const who = Number(id) === pid ? "its own thread" : (kinds.find(([names]) => names.test(name))?.[1] ?? "others");
      return { who, program, system };
    }),
  );
}

/** One for each `who`, in order of their first. */
function summed(shares: readonly Share[]): readonly Share[] {
  const sums = new Map<string, Share>();
  for (const { who, program, system } of shares) {
    const sum = sums.get(who) ?? { who, program: 0, system: 0 };
    sums.set(who, { who, program: sum.program + program, system: sum.system + system });
  }
  return [...sums.values()];
}
