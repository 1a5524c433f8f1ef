/** Some of the samples and states that the release check examines. */
import { staticSample } from "../../cluster/sample_cluster.ts";
import { largeValues, riseTest } from "../../storage/rise_scenarios.ts";

riseTest(largeValues, 12);
riseTest(staticSample("0.2.0"), 4);
