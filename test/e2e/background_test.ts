/** Commands that an interactive shell runs as background jobs. */
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { leftOut, missing } from "../helpers/tools.ts";
import { withHosts } from "./host.ts";

const reason = missing(["script"]);

test.skipIf(reason !== null)(
  `a background job does not turn off the echo of the terminal when it ends${leftOut(reason)}`,
  withHosts(async (host) => {
    // A shell turns the echo off while it edits a command line, which is when a background job starts.
    const session = `
      set -m
      stty -echo
      proa node start --id 1 --servers 1,${host.at} --data data &
      proa wait ready -e ${host.service}
      stty echo
      kill $!
      wait
      stty -a >modes`;
    writeFileSync(join(host.home, "session"), session);
    expect(await host.ok("script -qec 'bash session' /dev/null")).toContain("node 1 stops");
    expect(await host.ok("grep -oE -- '-?\\becho\\b' modes")).toBe("echo");
  }),
);
