/** A seed replays identically on another runtime. */
import { tracesHere } from "../sim/trace_hashes.ts";
import { expect, test } from "bun:test";
import { onBun, runFileElsewhere } from "../helpers/runtime.ts";
import { tracesOf } from "../sim/seed_traces.ts";

test.skipIf(!onBun || runFileElsewhere === null)(
  "8 seeds of each mode produce identical runs on Bun and Deno",
  async () => {
    const wanted = Array.from({ length: 8 }, (_, at) => 151 + at);
    expect(await tracesOf(runFileElsewhere, wanted)).toBe(await tracesHere(wanted));
  },
);
