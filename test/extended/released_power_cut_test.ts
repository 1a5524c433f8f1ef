/** A power cut at every point of the rise of a sole voter, and at some points of the rise of every static cluster. */
import { readdirSync } from "node:fs";
import { staticSample, unraisedSample } from "../cluster/sample_cluster.ts";
import { isSince, sampledReleases, samplePath } from "../helpers/samples.ts";
import { largeValues, riseTest } from "../storage/rise_scenarios.ts";

riseTest(largeValues, Infinity);
const releases = sampledReleases.filter((release) => !isSince(release, "0.7.0")).map(staticSample);
for (const sample of [...releases, unraisedSample]) riseTest(sample, 12);
const commits = readdirSync(samplePath(".")).filter((name) => /^[0-9a-f]{7,}$/.test(name));
for (const commit of commits) riseTest({ file: `${commit}/nodes.tar.gz`, name: "released" }, 6);
