/** Joins over a slow link or to a recovered cluster, and a move of all hosts. */
import { expect, test } from "bun:test";
import { connect, createServer } from "node:net";
import { type LocalHost, withHosts } from "../e2e/host.ts";

test(
  "a high-latency host joins within --timeout, and gets a hint for a wrong --advertise",
  withHosts(async (a, b, unused) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    const portOf = ({ service }: LocalHost): number => Number(service.split(":")[1]);
    const slowLink = createServer((socket) => {
      const forward = (): void => {
        socket.pipe(connect(portOf(a), "127.0.0.1").on("error", () => socket.destroy())).pipe(socket);
      };
      const timer = setTimeout(forward, 5200); // longer than the default timeout
      socket.on("error", () => clearTimeout(timer));
    }).listen(portOf(unused), "127.0.0.1");
    const start = `proa node start --join ${unused.service} --token ${await a.token()} --listen ${b.peer} --timeout 1m`;
    await b.start(`${start} --advertise ${unused.peer},${b.service}`).finally(() => slowLink.close());
    await b.kill();
    await b.start(`${start} --advertise ${b.at}`, "proa cluster remove 2");
  }),
);

test(
  "all hosts of a cluster with its own CA move at once, and remember their addresses",
  withHosts(async (a, b) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    await b.start(`proa node start --join ${a.service} --advertise ${b.at} --token ${await a.token()}`, "is a voter");
    await b.ok("proa put greeting hello");
    await Promise.all([a.kill(), b.kill()]);
    const [atA, atB] = [a.at.replaceAll("127.0.0.1", "127.0.0.2"), b.at.replaceAll("127.0.0.1", "127.0.0.3")];
    const stored = "the cluster has stored this node's address";
    await Promise.all([
      a.start(`proa node start --existing --advertise ${atA}`, stored),
      b.start(`proa node start --existing --advertise ${atB} --join ${atA.split(",")[1]}`, stored),
    ]);
    await Promise.all([a.kill(), b.kill()]);
    // A mistyped address is not remembered.
    await a.start(`proa node start --existing --advertise ${a.at.replaceAll("127.0.0.1", "127.0.0.9")}`);
    await a.kill();
    await Promise.all([a, b].map((host) => host.start("proa node start --existing")));
    await b.ok("proa wait leader && proa leader transfer --to 127.0.0.2");
    expect(await a.ok("proa get greeting")).toBe("hello");
    expect(await b.ok("proa cluster members")).toMatch(/127\.0\.0\.2.*leader\n.*127\.0\.0\.3/);
  }),
);

test(
  "a node with the data of the old cluster reports that --join names the recovered cluster",
  withHosts(async (a, b) => {
    await a.start(`proa node start --init --advertise ${a.at}`);
    const start = `proa node start --join ${a.service} --advertise ${b.at}`;
    await b.start(`PROA_JOIN_TOKEN=${await a.token()} ${start}`, "is a voter");
    expect(b.log).not.toContain("another cluster");
    await Promise.all([a.kill(), b.kill()]);
    await a.ok("proa node recover --yes");
    await a.start("proa node start --existing");
    await b.start(`PROA_JOIN_TOKEN=${await a.ok("proa token create")} ${start}`);
    await b.logs(`${a.service} in --join belongs to another cluster`);
    await b.ok("proa node stop");
  }),
);
