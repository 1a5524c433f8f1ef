/** A node on an imperfect host: late DNS, unreachable peers, wrong clocks, containers, foreign certificates and owners. */
import { expect } from "bun:test";
import { faketimeArguments } from "../helpers/faketime.ts";
import { until } from "../helpers/until.ts";
import { hostsTest } from "../long/host_network.ts";

hostsTest("a node without flags is durable, and node stop finds it in a container", [], ["a"], async (host) => {
  const a = host("a");
  await a.start("proa node start", "data /mnt/.local/state/proa/node");
  await a.ok("proa put greeting hello");
  await a.kill();
  // The shell is PID 1 of its own namespace, as the node is of the nested one, so a misdirected signal ends the script.
  const contained = "unshare --pid --fork --mount-proc --kill-child";
  const script = `trap "exit 1" TERM; ${contained} proa node start & proa wait ready -q; proa get greeting; proa node stop`;
  expect(await a.ok(`${contained} sh -ec '${script}'`)).toMatch(/^hello\s*stopped node 1 /);
});

hostsTest(
  "a node waits for its own host name to resolve, and reports unreachable peers with the reason",
  [],
  ["tcp", "udp"],
  async (host) => {
    await Promise.all(
      ["tcp", "udp"].map(async (kind) => {
        const servers = `1,late-${kind}.test:4001;2,missing.test:4001;3,127.0.0.1:4003`;
        await host(kind).start(
          `proa node start --id 1 --servers '${servers}' --data n --transport ${kind}`,
          "name to resolve",
        );
        await host(kind).ok(`echo 127.0.0.1 late-${kind}.test >> /etc/hosts`);
        await host(kind).logs('address=missing.test:4001 reason="the host name does not resolve');
        await host(kind).logs(
          `address=127.0.0.1:4003 reason="${kind === "tcp" ? "connection refused" : "no response"}`,
        );
      }),
    );
  },
);

hostsTest(
  "a wrong clock is reported, and certificates that expired during downtime are renewed",
  ["faketime"],
  ["a", "b"],
  async (host) => {
    const [a, b] = [host("a"), host("b")];
    await a.start(`${faketimeArguments().join(" ")} FAKETIME=-400d proa node start --init --advertise a`);
    await b.start(`proa node start --join a --token ${await a.token()}`, "ahead of the cluster's clock");
    await a.kill();
    await a.start("proa node start", "certificate renewed");
    await b.logs("The join token expired");
    await a.ok("proa put greeting hello");
  },
);

hostsTest("certificates from other tools work, or the error is explained", ["openssl"], ["a"], async (host) => {
  const a = host("a");
  const issue = (name: string, more: string): Promise<string> =>
    a.ok(
      `openssl req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name} -keyout ${name}.key -out ${name}.crt ${more}`,
    );
  const isCa = "-addext basicConstraints=critical,CA:TRUE";
  await issue("top", `${isCa} -addext subjectKeyIdentifier=00112233`);
  await a.ok("proa cert node a --ca top.crt --ca-key top.key && openssl verify -CAfile top.crt tls/a.crt");

  await issue(
    "web",
    "-CA top.crt -CAkey top.key -addext subjectAltName=IP:127.0.0.1 -addext extendedKeyUsage=serverAuth",
  );
  await a.start("proa node start --cert web.crt --client-certs optional");
  await a.ok("proa put greeting hello --ca top.crt && proa node stop");
  await a.fails(
    "proa node start --id 1 --servers '1,a:4001;2,a:4002' --data n --cert web.crt --ca top.crt",
    8,
    "clientAuth",
  );

  await issue("mid", `-CA top.crt -CAkey top.key ${isCa}`);
  await a.ok("proa cert node a --ca mid.crt --ca-key mid.key --dir mid");
  await a.start("proa node start --cert mid/a.crt");
  await a.ok("proa wait ready --cert mid/a.crt --timeout 20s");
  expect(await a.ok("proa get greeting --cert mid/a.crt")).toBe("hello");
  await a.ok("cat top.crt >> mid/ca.crt");
  a.signal("SIGHUP");
  await a.logs("certificates reloaded");
  expect(await a.ok("proa get greeting --cert mid/a.crt")).toBe("hello");
});

hostsTest(
  "files that root creates for a service user are usable, or the error names the owner",
  ["setpriv"],
  ["a"],
  async (host) => {
    const a = host("a");
    await a.ok(
      'chmod 755 . && cp "$(command -v proa)" . && install -d -o 999 tls n && proa cert ca && proa cert node a',
    );
    const start = "setpriv --reuid 999 --regid 999 --clear-groups ./proa node start --data n --cert tls/a.crt";
    await a.start(start);
    await a.ok("echo new-password | proa node reset-password --data n && proa node stop --data n && chown 0 n/raft.db");
    await a.fails(start, 9, "chown -R 999 n");
  },
);

hostsTest(
  "a host that cannot join reports the reason, and the cluster does not change",
  [],
  ["a", "b"],
  async (host) => {
    const [a, b] = [host("a"), host("b")];
    await a.start("proa node start --init --advertise a");
    const start = `proa node start --token ${await a.token()}`;
    await b.start(`${start} --join a:4001`, "--join takes the client port");
    await b.kill();
    await b.fails(
      `timeout 20 ${start} --join a --advertise localhost`,
      2,
      "other hosts cannot reach a loopback address",
    );
    await b.start(`${start} --join a --advertise late.test`, "the leader cannot resolve late.test");
    expect(await a.ok("proa cluster members")).not.toContain("learner");
    await a.ok("echo 10.77.0.2 late.test >> /etc/hosts");
    await b.logs("node 2 has caught up");

    await b.wipe();
    await b.start(`${start} --join a`, "proa node recover");
  },
);

hostsTest("the saved context follows the node on this host", [], ["a"], async (host) => {
  const a = host("a");
  await a.start("proa node start --init --advertise 10.77.0.99"); // as behind a NAT gateway
  await until("a local endpoint", async () => (await a.ok("proa context ls")).includes("https://localhost:5001"));
  await a.ok("proa put greeting hello && proa node stop && rm -r .local/state/proa/node");
  await a.start("proa node start", "proa context use --none");
});
