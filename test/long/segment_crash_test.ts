/** A sample of the states that the nightly run checks. */
import { crashTests } from "../storage/crash_scenarios.ts";

crashTests(12);
