/** The simulator's seeds after those of test/long/sim/seeds_test.ts. */
import { test } from "bun:test";
import { surviveSeeds } from "../sim/survive_seeds.ts";

test("the simulation passes for seeds 3 to 100", () => surviveSeeds(3, 100), 600_000);
