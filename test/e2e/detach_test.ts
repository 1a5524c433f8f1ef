/** Nodes that a script starts in the background, and the unit that turns them into services. */
import { expect, test } from "bun:test";
import { readFileSync, statSync } from "node:fs";
import { writeQuarantine } from "../../src/storage/mod.ts";
import { type LocalHost, withHosts } from "./host.ts";

/** Stops the nodes of the default directories, which are not children of the test. */
const withDetached = (body: (a: LocalHost, b: LocalHost) => Promise<void>): (() => Promise<void>) =>
  withHosts((a, b) => body(a, b).finally(() => Promise.all([a, b].map((host) => host.run("proa node stop --force")))));

test(
  "--detach returns a ready node and its join token, with settings from pipes, and leaves a node running that waits for a quorum",
  withDetached(async (a, b) => {
    // The pipeline ends only if the node holds neither of the command's outputs, nor descriptor 3.
    const { token, pid, log } = JSON.parse(
      await a.ok(
        `echo no_ui = true | proa node start --init --advertise ${a.at} --config - --detach --json 3>&1 2>&1 | cat`,
      ),
    );
    expect([readFileSync(log, "utf8").includes(token), statSync(log).mode & 0o777]).toEqual([false, 0o600]);
    await a.ok("proa put greeting hello");
    const join = `proa node start --join ${a.service} --advertise ${b.at} --detach`;
    expect(await b.ok(`echo ${token} | ${join} --token-file /dev/fd/4 4<&0 </dev/null`)).toContain("node 2 is ready");
    expect(await b.ok("proa get greeting")).toBe("hello");
    await a.fails("proa node start --existing --detach", 9, "another process holds it");
    expect(await a.ok("proa node status --json")).toContain('"voters":[1,2]');

    expect(await a.ok("proa node stop")).toBe(`stopped node 1 (pid ${pid})`);
    await b.ok("proa node stop");
    await b.fails("proa node start --existing --detach --timeout 4s", 124, "keeps running as pid");
    await a.fails("proa node start --existing --detach", 0, "using settings of the last start: --no-ui");
    expect(await b.ok("proa get greeting")).toBe("hello");
  }),
);

test(
  "a successful --detach prints the warnings of the node, and leaves its other lines in the log",
  withDetached(async (a, b) => {
    await a.ok(`proa context add other --use -e ${b.service}`);
    const { stderr } = await a.run(`proa node start --init --advertise ${a.at} --detach`);
    expect(stderr).toMatch(/^\S+ warn +commands use the current context /m);
    expect(stderr).not.toContain(" info ");
    expect(await a.ok("cat .local/state/proa/node.log")).toContain(" info ");
  }),
);

test(
  "--detach stops a node that has not opened its ports in time, and says what it waited for",
  withDetached(async (a, b) => {
    const start = `PROA_JOIN_TOKEN=${"x".repeat(32)} proa node start --join ${b.service} --advertise ${a.at} --detach`;
    const { status, stderr } = await a.run(`${start} --timeout 3s`);
    expect([status, stderr]).toEqual([124, expect.stringMatching(/error: Timed out.*ports \(.*\), and was stopped/)]);
  }),
);

test(
  "--detach fails if a learner of a static cluster has missed its removal, and stops that node",
  withDetached(async (a, b) => {
    await a.ok(`proa node start --advertise ${a.at} --detach`);
    await a.ok(`proa cluster add 2 ${b.at.replace(",", " ")} --learner -e ${a.service}`);
    await b.ok(`proa node start --id 2 --join ${a.service} --data .local/state/proa/node --detach && proa node stop`);
    await a.ok(`proa cluster remove 2 --yes -e ${a.service} && proa node stop && proa node start --existing --detach`);
    await b.fails("proa node start --existing --detach", 9, "error: Node 2 was removed");
    await b.fails("proa node stop", 5, "Cannot find a running node");
  }),
);

test(
  "--detach names the port that its node has bound, and fails with an alarm that takes the node out of service",
  withDetached(async (a, b) => {
    const local = `ready at ${a.service}, on this host at ${b.service}`;
    expect(await a.ok(`proa node start --advertise ${a.at} --listen-client ${b.service} --detach`)).toContain(local);
    expect(await a.ok("proa node stop && proa node start --data .local/state/proa/node --detach")).toContain(local);
    await a.ok("proa node stop");
    const alarm = { kind: "CORRUPT", node: 1, message: "the state hash differs" } as const;
    writeQuarantine(`${a.home}/.local/state/proa/node`, { alarm, group: 0, boot: 1 });
    await a.fails("proa node start --existing --detach", 9, "error: Node 1 is out of service (alarm CORRUPT");
  }),
);

test(
  "a timeout of --detach says why the peers reject the node",
  withDetached(async (a, b) => {
    const start = `proa node start --servers '1,${a.at};2,${b.at}' --data .local/state/proa/node`;
    await a.start(`${start} --id 1 --cluster other`);
    const { status, stderr } = await b.run(`${start} --id 2 --detach --timeout 10s`);
    expect([status, stderr]).toEqual([124, expect.stringMatching(/error: Timed out.*another cluster/)]);
  }),
);

test.skipIf(process.platform !== "linux")(
  "--detach rejects an audit log at a descriptor of the node, but accepts a descriptor of the command",
  withDetached(async (a) => {
    const start = `proa node start --advertise ${a.at} --detach --audit-log`;
    for (const path of ["/dev/stdout", "/dev/fd/9", "/proc/self/fd/9"])
      await a.fails(`${start} ${path} 9>>audit`, 2, `Cannot write the audit log to ${path} with --detach`);
    await a.ok(`sh -c 'exec ${start} /proc/$$/fd/9' 9>>audit`);
    await a.ok(`proa role add readers -e ${a.service} && proa node stop`);
    expect(await a.ok("cat audit")).toContain("readers");
  }),
);

test.skipIf(process.platform !== "linux")(
  "the printed unit restarts the node, and lets it use its audit log and its backup directory",
  withDetached(async (a) => {
    await a.fails("proa node install --print", 5, "there is no node");
    await a.ok(`mkdir logs backups && proa node start --advertise ${a.at} --audit-log logs/audit --detach`);
    await a.ok(`proa cluster set backup_to=$HOME/backups backup_recipients=none -e ${a.service}`);
    const data = `${a.home}/.local/state/proa/node`;
    const unit = await a.ok("proa node install --print");
    expect(unit).toContain(` node start --existing --data ${data}\n`);
    expect(unit).toContain(`\nBindPaths=${data} -${a.home}/logs -${a.home}/backups\n`);
  }),
);
