/** The authors of changes in a secure cluster of the executable, and the listings of `proa kv history`. */
import { expect, test } from "bun:test";
import { freePorts } from "../helpers/free_port.ts";
import { leftOut, missing } from "../helpers/tools.ts";
import { until } from "../helpers/until.ts";
import { pki, withHosts } from "./host.ts";

const reason = missing(["etcdctl", "script"]);

/** The author, the operation and the key of each line. */
const columns = "cut -f3-5 | tr '\\t' ' '";

test.skipIf(reason !== null)(
  `the history shows who changed a prefix, also after a kill of all nodes and a restore${leftOut(reason)}`,
  withHosts(async (a, b, c) => {
    const [etcdPort] = await freePorts(1);
    const start = (host) => `proa node start --advertise ${host.at} ${host === c ? `--etcd-port ${etcdPort}` : ""}`;
    await a.start(`${start(a)} --init`);
    const token = await a.token();
    for (const host of [b, c])
      await host.start(`PROA_JOIN_TOKEN=${token} ${start(host)} --join ${a.service}`, "is a voter");
    await a.ok("proa space create team --voters 1,2");
    await a.ok("proa role add app && proa role grant app readwrite --prefix app/");
    await a.ok("proa role grant app readwrite --prefix app/ --space team");
    for (const user of ["ada", "bob", "kube"]) await a.ok(`proa user add ${user}:secret --role app`);

    await b.ok(`proa put app/port 80 --user ada:secret -e ${b.service}`);
    await c.ok(`proa put app/session here --ttl 1s --user ada:secret -e ${c.service}`);
    await a.ok("proa wait key app/session --gone");
    await c.ok(`echo 'put app/port 8080' | proa kv batch --user bob:secret -e ${c.service}`);
    const tls = `--cacert ${pki}/ca.crt --cert ${pki}/root.crt --key ${pki}/root.key`;
    await c.ok(`etcdctl --endpoints https://127.0.0.1:${etcdPort} ${tls} --user kube:secret put app/pods 3`);
    const all = [
      "kube put app/pods",
      "bob put app/port",
      "lease:expiry del app/session",
      "ada put app/session",
      "ada put app/port",
    ];
    const listed = async (host, options = "") =>
      (await host.ok(`proa kv history --prefix app/ ${options} | ${columns}`)).split("\n");
    expect(await listed(b, "--user ada:secret")).toEqual(all);
    await b.fails("proa kv history --prefix '' --user ada:secret", 8, "lacks permission");

    // Node 3 does not host the space, so it forwards the write, the listing and the watch.
    const inSpace = `--space team -e ${c.service}`;
    await c.ok(`proa put app/x 1 --user bob:secret ${inSpace}`);
    expect(await listed(c, inSpace)).toEqual(["bob put app/x"]);
    expect(JSON.parse(await c.ok(`proa watch app/x --from 1 --count 1 --json ${inSpace}`)).author).toBe("bob");
    expect(await c.ok("proa watch --prefix app/ --from 3 --count 2 --exec 'echo $PROA_AUTHOR'")).toBe(
      "ada\nlease:expiry",
    );
    expect(await c.ok("proa watch app/port --from 1 --count 1")).toBe("2\tput\tapp/port\t80");

    await a.ok("proa user del ada --yes");
    for (const host of [a, b, c]) await host.kill();
    await Promise.all([a, b, c].map((host) => host.start(`${start(host)} --existing`)));
    expect(await listed(c)).toEqual(all);

    expect(await listed(a, "--author ada --limit 1")).toEqual(["ada put app/session"]);
    expect(await listed(a, "--since 3 --until 4")).toEqual(all.slice(2, 4));
    expect(await listed(a, "--since 1h --until now")).toEqual(all);
    await a.fails("proa kv history --prefix app/ --author eve", 5, "has no retained changes that match");
    await a.fails("proa kv history app/", 5, "proa kv history --prefix app/");
    expect(await a.ok("proa kv history app/port")).toBe("5\tput\t8080\n2\tput\t80");
    expect(await a.ok("script -qc 'proa kv history app/port' /dev/null")).toMatch(/^5 +\S+ +bob +put +8080/m);
    const entry = await a.ok("proa kv history --prefix app/ --author bob --diff");
    expect(entry).toMatch(/^revision 5 {2}\S+ {2}bob\n~ app\/port\n {4}-80\n {4}\+8080\nundo: /);
    await a.ok(entry.split("undo: ")[1]);
    expect(await a.ok("proa get app/port")).toBe("80");

    await a.ok("proa backup save saved");
    for (const host of [a, b, c]) await host.kill();
    await a.ok("proa backup restore saved --data restored");
    await a.start(`${start(a)} --init --data restored`);
    await until("the restored node serves", async () => (await a.run("proa get app/port")).status === 0);
    expect(await listed(a)).toEqual(["root put app/port", ...all]);
    expect(await listed(a, "--space team")).toEqual(["bob put app/x"]);

    await a.ok("proa user add --role app -- -:secret && proa put app/dash 1 --user=-:secret");
    expect(await listed(a, "--limit 1 --until 2999-01-01")).toEqual(['"-" put app/dash']);
    await a.ok("proa cluster compact --yes");
    await a.fails("proa kv history --prefix app/ --author kube", 5, "are compacted");
    expect(JSON.parse(await a.ok("proa kv history app/pods --json")).versions).toMatchObject([{ author: "kube" }]);
    expect((await a.run("proa kv history app/pods --since 1h")).stderr).toContain("may be older than --since");
  }),
);

test(
  "a revision that spans several pages is one entry, and has no author without users",
  withHosts(async (host) => {
    await host.start(`proa node start --id 1 --servers 1,${host.at} --data node`);
    host.options.env["PROA_ENDPOINTS"] = host.service;
    await host.ok("seq 25000 | sed 's|.*|put many/& v|' | proa kv batch >/dev/null");
    await host.ok("proa del --prefix many/ && proa put many/last v");
    const { revisions, below } = JSON.parse(await host.ok("proa kv history --prefix many/ --limit 2 --json"));
    expect(revisions.map(({ author, events }) => [author, events.length])).toEqual([
      [null, 1],
      [null, 25_000],
    ]);
    expect(below).toBe(revisions[1].revision);
    // The rest of the large revision has no further match, and must not let another revision exceed the limit.
    expect(await host.ok(`proa kv history --prefix many/10000 --limit 1 | ${columns}`)).toBe("- del many/10000");
    expect(await host.ok("proa kv history many/last --diff")).toContain("(no author)");
  }),
);
