/** A sample of the states that the release check examines. */
import { crashTests } from "../storage/crash_scenarios.ts";

crashTests(12);
