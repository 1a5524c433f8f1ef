/** The authors of changes in a secure cluster, and the listings of `proa kv history`. */
import { expect, test } from "bun:test";
import { freePorts } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { staticFlags, withEmbeddedHosts } from "./embedded_host.ts";
import { pki } from "./host.ts";

const reason = missing(["etcdctl", "script"]);

/** The author, the operation and the key of each line. */
const columnsOf = (listing: string): string[] =>
  listing.split("\n").map((line) => line.split("\t").slice(2, 5).join(" "));

test.skipIf(reason !== null)(
  `the history shows who changed a prefix, also after a restart of all nodes and a restore${leftOut(reason)}`,
  withEmbeddedHosts(async (a, c) => {
    const [etcdPort] = await freePorts(1);
    await a.init();
    await c.join(a, `--learner --etcd-port ${etcdPort}`);
    await a.admin.createSpace({ name: "team", voters: [1] });
    const rights = ["default", "team"].map((space) => ({ space, access: "readwrite", prefix: "app/" }));
    await a.admin.addRole({ name: "app", rights });
    for (const name of ["ada", "bob", "kube"]) await a.admin.addUser({ name, password: "secret", roles: ["app"] });

    await a.ok("proa put app/port 80 --user ada:secret");
    await c.ok(`proa put app/session here --ttl 1s --user ada:secret -e ${c.service}`);
    await a.ok("proa wait key app/session --gone");
    await c.ok(`echo 'put app/port 8080' | proa kv batch --user bob:secret -e ${c.service}`);
    const tls = `--cacert ${pki}/ca.crt --cert ${pki}/root.crt --key ${pki}/root.key`;
    const patience = "--dial-timeout 30s --command-timeout 30s"; // the dial includes the check of the password
    await c.ok(
      `etcdctl ${patience} --endpoints https://127.0.0.1:${etcdPort} ${tls} --user kube:secret put app/pods 3`,
    );
    const all = [
      "kube put app/pods",
      "bob put app/port",
      "lease:expiry del app/session",
      "ada put app/session",
      "ada put app/port",
    ];
    const listed = async (host, options = "") =>
      columnsOf(await host.ok(`proa kv history --prefix app/ ${options}`.trim()));
    expect(await listed(c, "--user ada:secret")).toEqual(all);
    await c.fails("proa kv history --prefix '' --user ada:secret", 8, "lacks permission");

    // Node 2 does not host the space, so it forwards the write, the listing and the watch.
    const inSpace = `--space team -e ${c.service}`;
    await c.ok(`proa put app/x 1 --user bob:secret --message INC-7 ${inSpace}`);
    expect(await listed(c, inSpace)).toEqual(["bob put app/x"]);
    expect(JSON.parse(await c.ok(`proa watch app/x --from 1 --count 1 --json ${inSpace}`))).toMatchObject({
      author: "bob",
      message: "INC-7",
    });
    const plan = await c.run(`echo 'x: 2' | proa kv apply - --prefix app/ --dry-run --user ada:secret ${inSpace}`);
    expect(plan.stderr).toMatch(/hotfix: app\/x was written by bob at \S+ \(revision 2\): "INC-7"/);
    expect(await c.ok("proa watch --prefix app/ --from 3 --count 2 --exec 'echo $PROA_AUTHOR'")).toBe(
      "ada\nlease:expiry",
    );
    expect(await c.ok("proa watch app/port --from 1 --count 1")).toBe("2\tput\tapp/port\t80");

    await a.admin.removeUser("ada");
    await c.kill();
    for (const host of [a, c]) await host.restart();
    expect(await listed(c)).toEqual(all);

    expect(await listed(a, "--author ada --limit 1")).toEqual(["ada put app/session"]);
    expect(await listed(a, "--since 3 --until 4")).toEqual(all.slice(2, 4));
    expect(await listed(a, "--since 1h --until now")).toEqual(all);
    await a.fails("proa kv history --prefix app/ --author eve", 5, "has no retained changes that match");
    await a.fails("proa kv history app/", 5, "proa kv history --prefix app/");
    expect(await a.ok("proa kv history app/port")).toMatch(/^5\tput\t8080\t2\S+Z\tbob\n2\tput\t80\t2\S+Z\t\w+$/);
    expect(await a.ok("script -qc 'proa kv history app/port' /dev/null")).toMatch(/^5 +\S+ +bob +put +8080/m);
    const entry = await a.ok("proa kv history --prefix app/ --author bob --diff");
    expect(entry).toMatch(/^revision 5 {2}\S+ {2}bob\n~ app\/port\n {4}-80\n {4}\+8080\nundo: /);
    await a.ok(entry.split("undo: ")[1]);
    expect((await a.connect().get("app/port")).text).toBe("80");

    await a.ok("proa backup save saved");
    for (const host of [a, c]) await host.kill();
    await a.ok("proa backup restore saved --data restored");
    await a.init("--data ~/restored");
    expect(await listed(a)).toEqual(["root put app/port", ...all]);
    expect(await listed(a, "--space team")).toEqual(["bob put app/x"]);
    expect(await a.ok("script -qc 'proa kv history app/x --space team' /dev/null")).toMatch(
      /^2 +\S+ +bob +"INC-7" +put/m,
    );

    await a.ok("proa user add --role app -- -:secret && proa put app/dash 1 --user=-:secret");
    expect(await listed(a, "--limit 1 --until 2999-01-01")).toEqual(['"-" put app/dash']);
    await a.admin.compact();
    await a.fails("proa kv history --prefix app/ --author kube", 5, "are compacted");
    expect(JSON.parse(await a.ok("proa kv history app/pods --json")).versions).toMatchObject([{ author: "kube" }]);
    expect((await a.run("proa kv history app/pods --since 1h")).stderr).toContain("may be older than --since");
  }),
);

test(
  "a revision that spans several pages is one entry, and has no author without users",
  withEmbeddedHosts(async (host) => {
    await host.embed(staticFlags(host));
    host.options.env["PROA_ENDPOINTS"] = host.service;
    const [client, keys] = [host.connect(), Array.from({ length: 20_100 }, (_, at) => `many/${at}`)]; // three pages
    while (keys.length > 0) await client.txn({ then: keys.splice(0, 100).map((put) => ({ put, value: "v" })) });
    await host.ok("proa del --prefix many/ && proa put many/last v");
    const { revisions, below } = JSON.parse(await host.ok("proa kv history --prefix many/ --limit 2 --json"));
    expect(revisions.map(({ author, events }) => [author, events.length])).toEqual([
      [null, 1],
      [null, 20_100],
    ]);
    expect(below).toBe(revisions[1].revision);
    // The rest of the large revision has no further match, and must not let another revision exceed the limit.
    expect(columnsOf(await host.ok("proa kv history --prefix many/10000 --limit 1"))).toEqual(["- del many/10000"]);
    expect(await host.ok("proa kv history many/last --diff")).toContain("(no author)");
  }),
);
