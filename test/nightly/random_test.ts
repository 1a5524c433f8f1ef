/** Further random runs, with the seeds after those of test/long/raft/random_test.ts. */
import { test } from "bun:test";
import { surviveChaos } from "../raft/survive_chaos.ts";

test("groups stay safe under every fault in 200 more random runs", () => surviveChaos(101, 300), 600_000);
