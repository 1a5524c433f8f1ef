/** Every state that a crash can leave while segments are written, checkpointed, reclaimed or received. */
import { crashTests } from "../storage/crash_scenarios.ts";

crashTests(Infinity);
