/** Connecting from another machine with `proa context export` and `import`, and the grants that denials suggest there. */
import { expect, test } from "bun:test";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { leftOut, missing } from "../helpers/tools.ts";
import { type EmbeddedHost, staticFlags, withEmbeddedHosts } from "./embedded_host.ts";
import { type Host, pki } from "./host.ts";

/** Runs the grant that the denial of `line` suggests as root on `host`, after which `line` must succeed. */
async function followGrant(user: Host, host: Host, line: string): Promise<string> {
  const { status, stderr } = await user.run(line);
  expect([line, status]).toEqual([line, 8]);
  const grant = /^hint: .*: (proa role .*)/m.exec(stderr)?.[1] ?? `false ${stderr}`;
  await host.ok(grant);
  await user.ok(line);
  return grant;
}

async function addAda({ admin }: EmbeddedHost, password: string | null = null): Promise<void> {
  await admin.addRole({ name: "app" });
  await admin.addUser({ name: "ada", password, roles: ["app"] });
  await admin.createSpace({ name: "shop" });
}

test(
  "a user of an --init cluster connects with one file, and the hint after a rotation replaces that file",
  withEmbeddedHosts(async (a, b, laptop) => {
    await a.init();
    await b.join(a, "--learner");
    await b.fails("proa context export --for ada", 5, "proa user add NAME --no-password");
    await addAda(a);
    expect(await b.ok("proa context export --for ada > ada.json; stat -c %a ada.json")).toBe("600");
    await b.fails("proa context export ada.json", 6, "already exists");
    expect(await laptop.ok(`proa context import - < ${b.home}/ada.json`)).toContain(
      `imported context ada@proa (current): https://${a.service},https://${b.service}, certificate of ada until`,
    );

    await a.connect().put("x", "1");
    expect(await followGrant(laptop, a, "proa get x")).toStartWith("proa role grant app ");

    await a.rotate();
    const { stderr } = await laptop.run("proa get x");
    const status = await laptop.run("proa status");
    expect([status.status, status.stderr]).toEqual([8, expect.stringContaining("Cannot trust")]);
    expect(status.stderr).toContain(stderr.slice(stderr.indexOf("hint: ")));
    const [onHost, here] = [...stderr.matchAll(/: (proa context [^;\n]*)/g)].map(([, command]) => command);
    expect(here).toBe("proa context import ada.json --replace --name ada@proa");
    await laptop.ok(`HOME=${a.home} ${onHost} && ${here} && proa get x`);
    expect(await laptop.ok("proa whoami")).toContain("ada");

    await b.ok(`proa context add ada -e ${b.service} --ca ${pki}/ca.crt`);
    await a.admin.changeUser("ada", { password: "secret" });
    const fields = async (flags: string): Promise<string> =>
      Object.keys(JSON.parse(await b.ok(`proa context export ${flags}`)) as object)
        .slice(5)
        .join();
    expect(await fields("--context ada --user ada:secret")).toBe("user,ca");
    expect(await fields("--context ada --user ada:secret --with-password")).toBe("user,password,ca");

    expect(await fields("--user ada:secret --with-password")).toBe("user,password,ca");
    expect(await fields("--user ada:secret")).toBe("user,ca");
    expect(await b.ok('PROA_TOKEN="$(proa auth token --user ada:secret)" proa context export')).not.toContain(
      "PRIVATE KEY",
    );

    await b.kill();
    await b.ok(`mv "$(dirname ${pki})" moved`);
    await b.embed("--data ~/moved");
    await b.ok("proa get x && proa get x --context ada --user ada:secret");
    expect(await b.ok("proa context ls")).not.toContain("proa-2");
  }),
);

test(
  "one suggested grant ends each denial",
  withEmbeddedHosts(async (a, _, laptop) => {
    await a.embed(staticFlags(a));
    await addAda(a, "secret");
    await a.admin.addUser({ name: "root", password: "secret" });
    await a.admin.setAuth(true);
    Object.assign(a.options.env, { PROA_ENDPOINTS: a.service, PROA_USER: "root", PROA_PASSWORD: "secret" });
    Object.assign(laptop.options.env, { PROA_ENDPOINTS: a.service, PROA_USER: "ada:secret" });
    const root = a.connect();
    const follow = (line: string): Promise<string> => followGrant(laptop, a, line);
    expect(await follow("proa lock nightly -- true")).toStartWith("proa role grant app --lock nightly");
    expect(await follow("proa lock 'a b.c' -n 2 --space shop -- true")).toContain("--lock 'a b.c' --space shop");
    expect(await follow("proa lock once --no-wait -- true")).toStartWith("proa role grant app --lock once");
    await laptop.fails("proa wait key denied", 8, "Cannot read denied:");
    await laptop.ok("proa leader show --check --node 1");
    expect(await follow("proa locks other")).toStartWith("proa role grant app read --lock other");
    for (const key of ["x", "y"]) await root.put(key, "1", { ttlMs: 3_600_000 });
    const [x, y] = [await root.get("x"), await root.get("y")];
    for (const line of [
      "proa locks",
      "proa put new 1 --if-absent",
      "proa kv incr counter",
      "seq 20 | sed 's|.*|then put many/& 1|' | proa kv txn -f -",
      "seq 20 | sed 's|.*|K&=1|' | proa kv import - --from env --prefix imported/",
      `proa lease ttl ${x.lease} --keys`,
      `proa lease keepalive ${x.lease} --once`,
      `proa lease revoke ${y.lease}`,
    ])
      await follow(line);
    await laptop.ok("proa get x"); // the grant to renew has kept the grant to read
    await a.ok("proa role revoke app --lock nightly");
    await laptop.fails("proa lock nightly -- true", 8, "--lock nightly");
  }),
);

test(
  "an export for a user with a password fails if the nodes require the certificate of root",
  withEmbeddedHosts(async (a) => {
    await a.init("--client-certs required");
    await a.admin.addUser({ name: "ada", password: "secret" });
    await a.fails("proa context export ada.json --user ada:secret --with-password", 2, "use --for ada");
    expect(readdirSync(a.home)).not.toContain("ada.json");
  }),
);

test(
  "a command makes the file of a redirection private if it prints credentials",
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.ok("echo correct-horse-battery | proa user add ada");
    const recipient = "age1tyg7nxz82w3hcg0e29jgsadjknen39uuss2lmhdu8ngfs9aflcjsxr3keg";
    for (const [line, mode] of [
      ["proa context export >file", 0o600],
      ["proa backup save - >file", 0o600],
      ["proa backup save /dev/fd/3 3>file", 0o600],
      ["proa token create >file", 0o600],
      ["PROA_PASSWORD=correct-horse-battery proa auth token --user ada >file", 0o600],
      [`proa backup save - --recipient ${recipient} >file`, 0o644],
      ["proa token ls >file", 0o644],
    ] as const) {
      await a.ok(`rm -f file; umask 022; ${line}`);
      expect([line, statSync(join(a.home, "file")).mode & 0o777]).toEqual([line, mode]);
    }
  }),
);

const noOtherUser = missing(["setpriv"], { root: true });

test.skipIf(noOtherUser !== null)(
  `an export writes no key to a file that other users can read${leftOut(noOtherUser)}`,
  withEmbeddedHosts(async (a) => {
    await a.init();
    await a.ok("install -m 666 -o 65534 /dev/null shared.json");
    // Without this capability, root cannot restrict the file of another user.
    await a.fails("setpriv --bounding-set -fowner proa context export >shared.json", 2, "other users can read");
    await a.fails("setpriv --bounding-set -fowner proa backup save - >shared.json", 2, "other users can read");
    await a.fails("setpriv --bounding-set -fowner proa token create >shared.json", 2, "other users can read");
    expect(await a.ok("cat shared.json")).toBe("");
    expect((await a.admin.certificates()).certificates.filter(({ node }) => node === null)).toEqual([]);
  }),
);

test(
  "a new cluster and a restored copy keep the current context",
  withEmbeddedHosts(async (a, laptop) => {
    await a.init();
    await laptop.ok(`HOME=${a.home} proa context export | proa context import -`);
    await laptop.ok(
      `proa backup save backup && proa backup restore backup --data drill --id 1 --servers 1,${laptop.at}`,
    );
    for (const [flags, name] of [
      ["--existing --data ~/drill", "proa-2"],
      ["--data ~/new", "proa-3"],
    ]) {
      await laptop.init(flags);
      await laptop.logs(`proa context use ${name}`);
      const { current, contexts } = JSON.parse(await laptop.ok("proa context ls --json"));
      expect([current, contexts[0].endpoints]).toEqual(["proa", [`https://${a.service}`]]);
      await laptop.kill();
    }
  }),
);

test(
  "the advice of doctor renews an imported certificate that is about to expire",
  withEmbeddedHosts(async (a, _, laptop) => {
    await a.init();
    await a.admin.addUser({ name: "a d;a", password: null });
    await a.ok("proa context export ada.json --for 'a d;a' --days 2 --no-renew");
    await laptop.ok(`proa context import ${a.home}/ada.json --name prod`);
    const advice = async (): Promise<string> =>
      /the client certificate .* → (.*)/.exec((await laptop.run("proa doctor --context prod")).stdout)?.[1] ?? "none";
    const [, onHost, here] = /host: (proa .*); add --no-renew .*; copy .* here: (proa .*)/.exec(await advice()) ?? [];
    expect(onHost).toBe("proa context export a_d_a.json --for 'a d;a' --lifetime 2d");
    await laptop.ok(`HOME=${a.home} ${onHost} && ${here}`);
    expect(await advice()).toBe("none");
  }),
);

test(
  "commands connect with PROA_CONNECTION alone, write no file, and print no secret",
  withEmbeddedHosts(async (a, _, job) => {
    await a.init("--client-certs required");
    const password = "correct horse";
    await a.admin.addUser({ name: "ada", password, roles: ["root"] });
    await a.admin.createSpace({ name: "shop" });
    const file = await a.ok("proa context export --for ada --space shop --days 2");
    const withPassword = JSON.stringify({ ...JSON.parse(file), user: "ada", password });
    Object.assign(job.options.env, { PROA_CONNECTION: btoa(file), HOME: `${job.home}/missing`, TMPDIR: job.home });
    let printed = "";
    const output = async (line: string, exit = 0): Promise<string> => {
      const { status, stdout, stderr } = await job.run(line);
      expect([line, status, stderr]).toEqual([line, exit, expect.any(String)]);
      printed += stdout + stderr;
      return stdout + stderr;
    };

    await output("proa lock deploy -v -- proa kv put a 1 -v");
    expect((await a.connect({ space: "shop" }).get("a")).text).toBe("1");
    expect(await output("proa wait key a && proa kv watch a --initial --count 1")).toContain("1");
    expect(await output("printf 'whoami\\nget a\\n' | proa shell")).toMatch(/ada[^]*\n1\n?$/);
    await output("proa get a --space default", 5);
    expect(await output("proa get a --space none", 2)).toMatch(/proa space create none --cluster-id \S+$/m);
    expect(await output("proa auth token", 2)).toContain("not a client certificate");
    expect(await output("proa doctor", 7)).toMatch(
      / --for ada --lifetime 2d --space shop; .* store .* in PROA_CONNECTION/,
    );
    expect(JSON.parse(await job.ok("proa context export"))).toEqual({
      ...JSON.parse(file),
      name: "proa",
      renewable: undefined,
    });
    expect(await output(`proa whoami --cert ${a.home}/${pki}/root.crt`)).not.toContain("ada");
    const [{ name }] = JSON.parse(await a.ok("proa context ls --json")).contexts;
    expect(await output(`echo whoami | HOME=${a.home} proa shell --context ${name}`)).not.toContain("ada");

    job.options.env.PROA_CONNECTION = withPassword;
    expect(await output("proa whoami -v")).toContain("ada");
    await output("PROA_PASSWORD=wrong proa get a", 8);
    job.options.env.PROA_CONNECTION = file;
    const token = await a.ok(`proa auth token --user 'ada:${password}'`);
    await output(`PROA_TOKEN=${token} proa get a`);
    await output("PROA_TOKEN=wrong proa get a", 8);

    const { key, ...fields } = JSON.parse(file);
    job.options.env.PROA_CONNECTION = JSON.stringify({ ...fields, key: key.replace("\nM", "\nA") });
    expect(await output("proa get a", 8)).toContain("Cannot use the key in PROA_CONNECTION: it is corrupt");
    job.options.env.PROA_CONNECTION = file;
    await a.rotate();
    expect(await output("proa get a", 8)).toMatch(/but PROA_CONNECTION contains .*\n[^]*store .* in PROA_CONNECTION/);

    expect(readdirSync(job.home)).toEqual([]);
    const keyLines = [key, JSON.parse(withPassword).key].flatMap((pem) => pem.trim().split("\n"));
    for (const secret of [password, "--context", btoa(file).slice(0, 16), ...keyLines])
      expect(printed).not.toContain(secret);
  }),
);

const noTerminal = missing(["script"]);

test.skipIf(noTerminal !== null)(
  `hints lead from a failed connection to a context, and carry no credentials to another user${leftOut(noTerminal)}`,
  withEmbeddedHosts(async (a, _, laptop) => {
    await a.init();
    await addAda(a);
    await a.ok("proa context export ada.json --for ada");
    await laptop.fails(`proa status -e ${a.service}`, 8, "proa context import");
    await laptop.fails(`proa status -e https://${a.service}`, 8, "proa context import");
    await laptop.fails(`proa get x -e https://${a.service}`, 8, "proa context import");
    await laptop.ok(`proa context import ${a.home}/ada.json --name ada`);
    const alias = a.service.replace("127.0.0.1", "localhost");
    await laptop.fails(`proa whoami -e ${a.service.replace("127.0.0.1", "127.1")}`, 8, "--context ada");
    expect(await laptop.ok(`proa whoami -e ${alias}`)).toContain("ada");
    expect(await laptop.ok(`proa whoami -e ${alias} --context ada`)).toContain("ada");

    const atTerminal = (host: Host, line: string): Promise<string> =>
      host.ok(`script -qc '${line}' /dev/null </dev/null`);
    const files = ".config/proa/contexts/ada";
    const grants = new Set<string>();
    for (const flags of ["", "--context ada", `--cert ${files}/client.crt --key ${files}/client.key`]) {
      const grant = /: (proa .*)/.exec(await atTerminal(laptop, `proa lock nightly ${flags} -- true`))?.[1] ?? "false";
      expect(grant).not.toMatch(/--(?:context|cert|key|user)/);
      grants.add(grant);
    }
    for (const grant of grants) await a.ok(grant);
    expect(await atTerminal(a, "proa get x --space none")).toContain(" proa space create none");
    const typed = "printf 'proa cert rotate --overlap 24h; exit\\nn\\n' | script -qc 'exec sh -i' /dev/null";
    expect(await a.ok(typed)).toContain("after an overlap of 1d");

    await a.admin.addRole({ name: "a b;c" });
    await a.admin.changeUser("ada", { revoke: ["app"], grant: ["a b;c"] });
    expect(await followGrant(laptop, a, "proa put quoted 1")).toContain("proa role grant 'a b;c' ");

    await a.fails("proa lock ls", 2, "proa locks");
    await a.fails("proa locks", 0, "no lock is held in the space default");
    await a.fails("proa locks x --space shop", 0, "the lock x is not held in the space shop");
  }),
);
