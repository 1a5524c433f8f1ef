/** A long result begins with the next step at a terminal, and ends with it in a pipe. */
import { expect, test } from "bun:test";
import { leftOut, missing } from "../helpers/tools.ts";
import { withHosts } from "./host.ts";

const reason = missing(["script"]);

test.skipIf(reason !== null)(
  `a recovery and a restore name the command that starts the node first${leftOut(reason)}`,
  withHosts(async (host) => {
    await host.start(`proa node start --id 1 --servers 1,${host.at} --data old`);
    await host.ok(`proa put a 1 -e ${host.service} && proa backup save saved -e ${host.service}`);
    await host.ok("proa node stop --data old");
    const restore = (data: string): string => `proa backup restore saved --id 1 --servers 1,${host.at} --data ${data}`;
    const recover = (data: string): string => `proa node recover --yes --data ${data}`;
    for (const command of [restore, recover]) {
      const atTerminal = (await host.ok(`NO_COLOR=1 script -qec '${command("first")}' /dev/null`)).split("\n");
      expect(atTerminal.length).toBeGreaterThan(2);
      expect(atTerminal[0]).toContain("proa node start --existing --data first");
      const piped = await host.ok(`${command("second")} 2>${command === restore ? "&1" : "/dev/null"} | tail -n 1`);
      expect(piped).toContain("proa node start --existing --data second");
    }
  }),
);

test.skipIf(reason !== null)(
  `a recovery that fails at a terminal still names its risks${leftOut(reason)}`,
  withHosts(async (host) => {
    await host.start(`proa node start --id 1 --servers 1,${host.at} --data old`);
    await host.ok(`proa put a 1 -e ${host.service} && proa node stop --data old`);
    // The recovery copies this folder after the confirmation, and the copy exceeds the limit on file sizes.
    await host.ok("mkdir -p old/pki && head -c 20000000 /dev/zero > old/pki/large");
    const command = `trap "" XFSZ; ulimit -f 16000; proa node recover --yes --data old`;
    const { status, stdout } = await host.run(`NO_COLOR=1 script -qec '${command}' /dev/null`);
    expect([status, stdout]).toEqual([9, expect.stringMatching(/may be lost: [^]*proa: error: /)]);
  }),
);
