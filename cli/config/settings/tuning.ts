/** Node settings: timeouts, snapshots and memory. */
import { option } from "../../parser/command.ts";
import { byteSize, choice, duration, integer } from "../../parser/values.ts";
import { optionalSetting, setting } from "./setting.ts";
import { durationText } from "../../../src/lib/duration.ts";

const memoryModes = ["normal", "small"] as const;

export const tuningSettings = {
  electionTimeout: setting({
    key: "timing.election_timeout",
    shape: { kind: "text" },
    sample: "1s",
    option: option("duration", duration, "how long a follower waits for its leader before it starts an election", {
      defaultText: "1s",
    }),
    toml: (ms) => durationText(ms),
  }),
  heartbeat: setting({
    key: "timing.heartbeat",
    shape: { kind: "text" },
    sample: "80ms",
    option: option("duration", duration, "how often a leader sends heartbeats", { defaultText: "80ms" }),
    toml: (ms) => durationText(ms),
  }),
  snapshotEntries: setting({
    key: "snapshots.entries",
    shape: { kind: "integer" },
    sample: 100_000,
    option: option(
      "number",
      integer(1, 1e9),
      "take a snapshot and compact the log after this many entries; 10% of them are kept for slow followers",
      { defaultText: "100000" },
    ),
    toml: (value) => value,
  }),
  snapshotSize: setting({
    key: "snapshots.size",
    shape: { kind: "text" },
    sample: "128MiB",
    option: option(
      "size",
      byteSize,
      "take a snapshot after this many bytes of log, or the size of the last snapshot if that is larger",
      { defaultText: "128MiB" },
    ),
    toml: (bytes) => String(bytes),
  }),
  memory: setting({
    key: "memory",
    shape: { kind: "choice", words: memoryModes },
    sample: "small",
    option: option(
      "use",
      choice(...memoryModes),
      "normal, or small to trade throughput for memory; always small if the memory limit is below 1GiB",
      { defaultText: "normal" },
    ),
    toml: (value) => value,
  }),
  memoryLimit: optionalSetting({
    key: "memory_limit",
    shape: { kind: "text" },
    sample: "2GiB",
    option: option(
      "size",
      byteSize,
      "reject writes before the process needs this much memory; default: the limit of the container, or all memory",
    ),
    toml: (bytes) => String(bytes),
  }),
} as const;
