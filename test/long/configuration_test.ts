/** Types the guide to configuration from git, as a CI job that has only PROA_CONNECTION. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { consoleBlocks, stepsOf } from "./console_blocks.ts";
import { hostsTest } from "./host_network.ts";
import { withReader } from "./reader.ts";

const guide = readFileSync(join(import.meta.dirname, "../../docs/guides/configuration.md"), "utf8");

/** The job shares the network of the node, but has an empty home directory. */
const jobSetup = `node_home=$HOME && mkdir ~/job && export HOME=~/job TZ=UTC && cd
  ssh() { HOME=$node_home env -u PROA_CONNECTION "\${@:2}"; }`;

hostsTest("configuration goes from a pull request to production and back", ["script", "jq"], ["host-a"], (hostOf) =>
  withReader(
    () => hostOf("host-a"),
    async (reader) => {
      await reader.follow({ host: "host-a", line: "proa node start --init --advertise host-a --detach", shown: "" });
      await reader.follow({ host: undefined, line: jobSetup, shown: "" });
      const directory = join(hostOf("host-a").home, "job");
      for (const [, name, text] of guide.matchAll(/Save it as `(.+?)`[^]*?^```\w+\n([^]*?)^```/gm))
        writeFileSync(join(directory, name), text);
      const steps = stepsOf(consoleBlocks(guide));
      expect(steps.length).toBeGreaterThan(15);
      for (const step of steps) expect(await reader.follow(step)).not.toMatch(/(first|second)-secret/);
      expect(readdirSync(directory).sort()).toEqual(["app.yaml", "deploy.sh"]);
    },
  ),
);
