/** The hint of `cluster add` starts the new node. */
import { expect, test } from "bun:test";
import { staticFlags, withEmbeddedHosts } from "../e2e/embedded_host.ts";

test(
  "in a cluster from --init, the hint joins with a token in place of the learner",
  withEmbeddedHosts(async (a, b) => {
    await a.embed(`--data ~/data --init --advertise ${a.at}`, "cluster initialized");
    const { stderr } = await a.run(`proa cluster add 5 ${b.peer} ${b.service} --timeout 2s`);
    const [, flags] = /proa token create.*PROA_JOIN_TOKEN=TOKEN proa node start (.*)/.exec(stderr) ?? [];
    expect(flags).toBeString();
    const { token } = JSON.parse(await a.ok("proa token create --json"));
    await b.embed(`${flags} --token ${token}`);
    expect(JSON.parse(await a.ok("proa cluster members --json")).servers).toMatchObject([
      { id: 1 },
      { service: b.service },
    ]);
  }),
);

test(
  "in a cluster without TLS, the hint has --insecure for a network address",
  withEmbeddedHosts(async (a, b) => {
    await a.embed(staticFlags(a));
    const add = (member: string): string => `proa cluster add ${member} --timeout 2s -e ${a.service}`;
    await a.fails(add(`2 ${b.peer} ${b.service}`), 3, "--data n2, then");
    await a.fails(add(`3 ${a.peer.replace(/.*:/, "0.0.0.0:")}`), 3, "--data n3 --insecure, then");
  }),
);
