/** Runs a failing command, then the command that its hint or finding suggests, then the first command again. */
import { expect, test } from "bun:test";
import { quoteWord } from "../../src/lib/text/shell_quote.ts";
import { PATH } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { type LocalDemo, withDemo } from "../e2e/local_demo.ts";

function shellOf(demo: LocalDemo) {
  const env = { ...demo.environment, PATH, XDG_CONFIG_HOME: demo.home, PROA_PASSWORD: "pw", TERM: "dumb" };
  const sh = (line: string) => run("sh", ["-ec", `exec 2>&1; ${line}`], { env, cwd: demo.home, stdin: "pw\n" });
  const ok = async (line: string): Promise<string> => {
    const { status, stdout } = await sh(line);
    expect(status === 0 ? "" : `${line}: ${stdout}`).toBe("");
    return stdout;
  };
  /** Follows the last command of the first finding or hint. */
  const follow = async (line: string): Promise<void> => {
    const { status, stdout } = await sh(line);
    expect([line, status]).not.toEqual([line, 0]);
    const suggested = /(?:→|^hint:).*\b(proa .*)/m.exec(stdout)?.[1];
    if (suggested === undefined) throw new Error(`${line} suggests no command: ${stdout}`);
    await ok(suggested);
    await ok(line);
  };
  return { ok, follow };
}

test("suggested commands repair a demo", () =>
  withDemo(async (demo) => {
    const { ok, follow } = shellOf(demo);
    await follow("proa demo status");
    await ok("proa demo kill 2");
    await follow("proa demo kill 2");
    await follow('eval "$(proa demo env)"; proa doctor');
    await follow("proa put a 1 --space app");
    await ok("proa space set app --quota 1KiB");
    await follow(`proa put big ${"x".repeat(2000)} --space app`);
  }));

const noTerminal = missing(["script"]);

test.skipIf(noTerminal !== null)(`suggested commands work with TLS, users and spaces${leftOut(noTerminal)}`, () =>
  withDemo(async (demo) => {
    const { ok, follow } = shellOf(demo);
    await ok("proa demo up --secure --nodes 1; proa role add app; proa role add ops");
    expect(await ok("proa user add ada --role app --role ops")).toContain("roles=app,ops");
    await follow("proa auth enable");
    await follow("proa kv ls");
    await follow("proa kv ls --space app");

    // PROA_PASSWORD is the password of ada, so the suggested command must ask for that of root.
    const hinted = /: (env .*proa .*)/.exec(
      await ok("script -qc 'proa put denied 1 --user ada' /dev/null </dev/null"),
    )?.[1];
    await ok(`PROA_PASSWORD=other script -qec "${hinted ?? "false"}" /dev/null`);
    await ok("proa put denied 1 --user ada");

    await ok("proa user add bob");
    await ok(/^hint: .*?: (proa .*)/m.exec(await ok("! proa put first 1 --user bob"))?.[1] ?? "false");
    await ok("proa put first 1 --user bob");

    for (const line of [
      `put "it's a; key" 1`,
      "put -- -dash 1",
      `put ${"ü".repeat(70)} 1`,
      "put ff00 1 --key-encoding hex",
      "ls app/",
      "del --prefix app/ --ignore-missing",
      "ls --start b --end d",
      "ls --start x",
      "kv export --space app",
      "user ls",
    ])
      await follow(`proa --user ada ${line}`);
    expect(await ok("proa role show app --json")).toContain('"access":"readwrite","prefix":"app/"');
    await ok(`proa put big ${"x".repeat(9500)} --space app; proa space set app --quota 10000`);
    await follow("proa doctor");

    // As after node start --init, the administrator has only a certificate.
    await ok("proa user rm root; proa user revoke ada root");
    await follow("script -qec 'proa put other 1 --user ada' /dev/null </dev/null");

    // The current context has no valid user, so the hint works only if it repeats --context.
    await ok(
      'proa space rm app --yes; eval "$(proa demo env)"; proa context add other --user none; proa context add demo',
    );
    await follow("script -qec 'proa put a 1 --space app --context demo' /dev/null </dev/null");
  }),
);

/** A mistake, and whether the same command succeeds after the suggested one. */
const mistakes: readonly (readonly [line: string, isCured?: true])[] = [
  ["put a 1 --space team", true],
  ["put 'a b' 2 --if-absent"],
  ["space create team"],
  ["space show nope"],
  ["space rm default --yes"],
  ["role add app"],
  ["user show bob"],
  ["user grant ada nope"],
  ["lease ttl 99"],
  ["cluster remove 9 --yes"],
  ["cluster set-voters 1 --space team"],
  ["cluster compact 999 --yes"],
  ["leader transfer --to 9"],
  ["clustr status"],
  ["get a --conistency=stale --space team"],
  ["rm c"],
  ["cert client ada --dir certificates", true],
  ["config check node.toml", true],
];

test.skipIf(noTerminal !== null)(
  `the command in a hint succeeds, and reaches the cluster that the user named${leftOut(noTerminal)}`,
  () =>
    withDemo(async (demo) => {
      const { ok } = shellOf(demo);
      await ok(
        "proa demo up --nodes 1; proa role add app; proa user add ada --no-password; proa put 'a b' 1; proa put c 1",
      );
      const endpoint = (await demo.status()).nodes[0]?.service ?? "";
      await ok(`proa context add other -e 127.0.0.1:${await freePort()}`); // a command without -e fails
      // The output is piped, and only stderr is a terminal.
      const attempt = (line: string) => ok(`script -qc ${quoteWord(`${line} >/dev/null`)} /dev/null </dev/null`);
      for (const [mistake, isCured] of mistakes) {
        const line = /^(cert client|config) /.test(mistake) ? `proa ${mistake}` : `proa ${mistake} -e ${endpoint}`;
        const printed = await attempt(line);
        const suggested = /^hint:.*\b(proa [^;\r]*)/m.exec(printed)?.[1];
        if (suggested === undefined) throw new Error(`${line} suggests no command: ${printed}`);
        // A hint has a placeholder instead of the rejected input.
        const typed = { NODES: "1", DIRECTORY: "certificates", FILE: "node.toml" };
        await ok(suggested.replaceAll(/NODES|DIRECTORY|FILE/g, (name) => typed[name]));
        if (isCured) await ok(line);
      }
    }),
);
