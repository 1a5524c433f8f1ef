/** A seed replays identically on another runtime. */
import { expect, test } from "bun:test";
import { onBun, runFileElsewhere } from "../helpers/runtime.ts";
import { tracesHere, tracesOf } from "../sim/seed_traces.ts";

test.skipIf(!onBun || runFileElsewhere === null)(
  "10 seeds produce identical runs on Bun and Deno",
  async () => {
    const wanted = Array.from({ length: 10 }, (_, at) => 151 + at);
    expect(await tracesOf(runFileElsewhere, wanted)).toBe(tracesHere(wanted));
  },
  600_000,
);
