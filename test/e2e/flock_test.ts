/** Runs the same situations under flock(1), `proa lock` and `proa run`, and compares the results with the manual. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { ProcessCluster } from "../cluster/process_cluster.ts";
import { shareCluster } from "../cluster/shared_cluster.ts";
import { runsAllSetups } from "../helpers/all_setups.ts";
import { moduleProgram, proaBinary } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { situations } from "./flock_situations.ts";

const binary = proaBinary();
const onDeno = moduleProgram();
const onCluster = shareCluster(1, ["--heartbeat", "300ms"]);
const isHeld = (name: string): string =>
  `curl -s "http://$PROA_ENDPOINTS/v1/kv?prefix=/proa/lock/${name}/" | grep -q '"key"'`;

let hasKey: Promise<unknown> | undefined;

const prelude = `
mkfifo ready go
exec 7<>ready
echo '#!/usr/bin/perl' >idle; echo 'open F, ">ready"; print F "\\n"; close F; sleep 600' >>idle; chmod +x idle
state() { if eval "$IS_HELD"; then echo held; else echo free; fi; }
terminal() { SHELL=/bin/bash script -qec "$1" /dev/null | tr -d '\\r'; }
`;

/** The output of a script in a new session, which has no terminal. */
async function outputOf(
  script: string,
  cluster: ProcessCluster,
  tool: { W: string; IS_HELD: string },
): Promise<string> {
  const env = {
    ...tool,
    PROA: binary,
    PROA_ENDPOINTS: cluster.endpoints,
    SETTLE: `${binary} lock -q settle -n 100 -- true`,
  };
  let output = "";
  await inTempDirectory(async (cwd) => {
    const { stdout, stderr } = await run("setsid", ["-w", "bash", "-c", prelude + script], { cwd, env });
    output = (stdout + stderr).trim();
  });
  return output;
}

const noTools = missing(["flock", "setsid", "script", "perl", "curl"]);

for (const [at, { title, script, flock, proa = flock, isLockOnly, needs }] of situations.entries()) {
  const reason = noTools ?? (needs === undefined ? null : missing([needs], { root: true }));
  test.skipIf(reason !== null)(
    `${title}${leftOut(reason)}`,
    onCluster(async (cluster) => {
      await (hasKey ??= cluster.proa(["kv", "put", "app/port", "80"]));
      const under = (W: string, IS_HELD = "false") => outputOf(script, cluster, { W, IS_HELD });
      const outputs = await Promise.all([
        runsAllSetups ? under("flock lock", "! flock -n lock true") : flock, // no change of proa affects this one
        under(`${binary} lock -q job${at} --`, isHeld(`job${at}`)),
        isLockOnly ? proa : under(`${binary} run --prefix app/ --`),
      ]);
      expect(outputs).toEqual([flock, proa, proa]);
    }),
  );
}

/** The situations that do not need the C library, and that the tests of `lock` cover only in the executable. */
const portable = /^(Exit status|A script without|Ctrl-C|SIGKILL|SIGTERM to the command|A background child|A prompt)/;
const portableInCi = /^(Exit status|SIGKILL|SIGTERM to the command|A background child)/;

for (const [at, { title, script, flock, proa = flock }] of situations.entries()) {
  if (!(runsAllSetups ? portable : portableInCi).test(title)) continue;
  test.skipIf(noTools !== null)(
    `on Deno: ${title}${leftOut(noTools)}`,
    onCluster(async (cluster) => {
      const W = `${onDeno} lock -q deno${at} --`;
      expect(await outputOf(script, cluster, { W, IS_HELD: isHeld(`deno${at}`) })).toBe(proa);
    }),
  );
}

test("the manual lists exactly the differences that are not minor", () => {
  const page = readFileSync(join(import.meta.dirname, "../../docs/reference/jobs.md"), "utf8");
  const section = page.split(/^## /m).find((text) => text.startsWith("Compared with flock")) ?? "";
  const [, ...listed] = [...section.matchAll(/^\| (.+?) \|/gm)].map(([, title]) => title);
  const differences = situations.filter(({ proa, isMinor }) => proa !== undefined && !isMinor);
  expect(listed.sort()).toEqual(differences.map(({ title }) => title).sort());
});
