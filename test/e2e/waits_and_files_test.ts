/** Jobs of shell scripts on a secure node: waiting for it and for keys, and keeping files current. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { extendedTest } from "../helpers/all_setups.ts";
import { until } from "../helpers/until.ts";
import { type Host, pki, withHosts } from "./host.ts";

const read = (host: Host, name: string): string | null =>
  existsSync(join(host.home, name)) ? readFileSync(join(host.home, name), "utf8") : null;

/** Starts the waits, and resolves once each has polled or failed. `ended` gives their errors. */
async function startWaits(host: Host, lines: readonly string[]): Promise<{ ended: Promise<unknown> }> {
  const waits = lines.map(async (line, at) => {
    const { status } = await host.run(`proa wait ${line} -v 2>wait${at}`);
    return status === 0 ? [] : [`${line}: ${read(host, `wait${at}`)?.slice(-400)}`];
  });
  await until(() => lines.every((_, at) => read(host, `wait${at}`)));
  return { ended: Promise.all(waits).then((errors) => errors.flat()) };
}

test(
  "every wait finds a node whose context and certificates appear after it began",
  withHosts(async (a, b) => {
    const first = await startWaits(a, [
      ...["ready", "leader", "members 1", "key k --gone"].map((line) => `${line} -e ${a.service}`),
      `leader -e ${a.service} --cert ${pki}/root.crt`,
      "key k --gone --context proa",
    ]);
    await a.start(`proa node start --init --advertise ${a.at}`);
    expect(await first.ended).toEqual([]);
    const second = await startWaits(b, [`members 1,2 -e ${b.service}`, `key k --gone -e ${b.service}`]);
    await b.start(`PROA_JOIN_TOKEN=${await a.token()} proa node start --join ${a.service} --advertise ${b.at}`);
    expect(await second.ended).toEqual([]);
  }),
);

test(
  "a wait finds a context that is saved while the command starts",
  withHosts(async (a) => {
    await a.start(`proa node start --init --advertise ${a.at}`, "administrator context saved");
    // The first read of the file finds no context, and every later read finds the node's.
    const { stdout } = await a.run(`cd .config/proa && mv contexts.json saved && mkfifo contexts.json
      { mv saved contexts.json && echo '{"version":1,"contexts":{}}'; } >contexts.json &
      proa wait ready`);
    expect(stdout).toContain(a.service);
  }),
);

test(
  "a wait keeps its cluster when another saved context becomes current",
  withHosts(async (a, b) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    await a.ok(`proa wait ready && proa context add down -e ${b.service} && proa context use down`);
    const { ended } = await startWaits(a, ["ready --timeout 3s"]);
    await a.ok("proa context use proa");
    expect(await ended).toEqual([expect.stringContaining("Timed out waiting")]);
  }),
);

extendedTest(
  "a restricted user waits for keys and keeps files current in a space, across a restore",
  withHosts(async (a) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    await a.ok(`proa wait ready && proa space create team && proa role add app &&
      proa role grant app read --prefix app/ --space team && echo secret | proa user add ada --role app &&
      proa put app/a saved --space team && proa put app/b saved --space team && proa backup save saved &&
      proa del app/b --space team && proa put app/c later --space team && cp ${pki}/ca.crt .`);
    const ada = `XDG_CONFIG_HOME=/nowhere PROA_TIMEOUT= proa -e ${a.service} --ca ca.crt --user ada:secret --space team`;
    await a.fails(`${ada} wait key other`, 8, "ada");
    await a.fails(`${ada} kv watch --prefix other/ --write denied`, 8, "ada");
    const wait = a.ok(`${ada} wait key app/b --value saved --timeout 1m`);
    const watch = a.ok(
      `${ada} kv watch --prefix app/ --write out --count 2 -q --timeout 1m --exec 'echo $(ls out) >>log'`,
    );
    await until(() => read(a, "log"));
    await a.ok(
      `proa node stop && rm -r ${dirname(pki)} && proa backup restore saved --id 1 --servers 1,${a.at} --data ${dirname(pki)}`,
    );
    await a.start("proa node start");
    await Promise.all([wait, watch]);
    expect(read(a, "log")).toBe("a c\na b\n");
  }),
);
