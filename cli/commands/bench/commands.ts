/** `proa bench`: puts a cluster under load, and measures throughput and latency. */
import { command, flag, option, optionOr } from "../../parser/command.ts";
import { duration, choice, integer, splitList, percent, sizeBetween } from "../../parser/values.ts";
import { localNodesMax } from "../../../src/api/server_list.ts";

/** Higher loss rates leave nothing to measure. */
const lossPercentMax = 50;

const bench = command({
  path: ["bench"],
  completes: { nodes: null },
  connects: ({ local }) => local === undefined,
  inSpace: true,
  summary: "Measure the throughput and latency of a cluster",
  description:
    "Sends batched requests to the leader. By default, keeps --in-flight requests outstanding (closed loop). With " +
    "--callers, each caller waits for a response before its next request. With --rate, requests start at a fixed " +
    "rate (open loop), and latency is measured from the scheduled send time. Keys are written under /proa/bench/: remove " +
    "them with proa kv del --prefix /proa/bench/. --local starts a temporary cluster in TMPDIR, with fsync on. --loss " +
    "routes peer traffic through local relays, which drop UDP datagrams and delay TCP streams as a Linux " +
    "retransmission would on a low-latency network. --check exits with 7 if the " +
    "history is not linearizable. --timeout limits the whole run.",
  options: {
    op: optionOr("op", choice("put", "get", "mixed"), "put", "put, get, or mixed (half of each)"),
    consistency: optionOr(
      "level",
      choice("linearizable", "lease", "stale"),
      "linearizable",
      "for gets: linearizable, lease (assumes bounded clock drift), or stale (any node's local state)",
    ),
    inFlight: option("number", integer(1, 1_000_000), "the maximum number of requests in flight", {
      defaultText: "128, or 10000 with --rate",
    }),
    connections: optionOr("number", integer(1, 10_000), "1", "the number of connections"),
    callers: option("number", integer(1, 1_000_000), "the number of callers, each with one request in flight"),
    rate: option("number", integer(1, 100_000_000), "start this many requests per second"),
    valueSize: optionOr("bytes", sizeBetween(0, 1024 * 1024), "256", "the size of a value"),
    keyCount: optionOr("number", integer(1, 100_000_000), "10000", "how many keys are used, in random order"),
    duration: optionOr("duration", duration, "10s", "the duration of the measurement"),
    warmup: optionOr("duration", duration, "1s", "the warm-up time before the measurement"),
    local: option("nodes", integer(1, localNodesMax), "start a cluster of this many nodes for this run"),
    transport: option(
      "kinds",
      splitList(",", choice("tcp", "udp")),
      "with --local: the peer transport, tcp or udp; tcp,udp measures both, one row each",
      { defaultText: "tcp" },
    ),
    loss: option(
      "percents",
      splitList(",", percent(lossPercentMax)),
      "with --local: the percentage of peer packets to drop, such as 1 or 0,1,5; one row each",
    ),
    check: flag("record the history and verify that it is linearizable; requires --op mixed"),
  },
  timeLimit: "step",
  examples: [
    { command: "proa bench --local 3", description: "puts on a temporary three-node cluster" },
    { command: "proa bench --op get --in-flight 2000 --json", description: "gets from your cluster, for a script" },
    { command: "proa bench --rate 50000 --duration 1m", description: "latency at 50,000 puts per second" },
    { command: "proa bench --callers 128 --connections 8", description: "simulate 128 application threads" },
    {
      command: "proa bench --local 3 --transport tcp,udp --loss 0,1,5",
      description: "compare the transports under packet loss",
    },
    { command: "proa bench --local 3 --op mixed --key-count 20 --check", description: "check linearizability" },
  ],
});

export const benchCommands = [bench];
