/** Compares the Election service, whose queue the Lock service shares, with a list of candidates. */
import { expect, test } from "bun:test";
import { seededRandom } from "../../../src/lib/random.ts";
import { pick } from "../../../src/sim/run/random_draws.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";
import { bytes, text } from "./etcd_cluster.ts";

interface Candidate {
  readonly lease: number;
  readonly key: Uint8Array;
  readonly rev: number;
  value: string;
  readonly campaigns: { cancel(): void }[];
  /** The revision in each successful response. */
  readonly wins: number[];
  hasLed: boolean;
}

test("only the oldest candidate leads, while others join, repeat their campaign, disconnect or lose their lease", () =>
  inVirtualTime({ nodes: 1 }, async ({ world, leader: host, newSession }) => {
    const [random, session, name] = [seededRandom(1), newSession(), bytes("e")];
    const leases = [1, 2, 16, 17];
    const call = (method: string, request: object) => session.etcd(host, method, request).catch(String);
    const open = (method: string, request: object, onMessage) => {
      const stream = session.open(host, method, Infinity, { onMessage, onEnd() {} });
      stream.send(request);
      return stream;
    };
    const [queue, former]: Candidate[][] = [[], []];
    const [observed, proclaimed]: string[][] = [[], []];
    const candidateOf = (lease: number) => queue.find((one) => one.lease === lease);
    const leave = (one?: Candidate) => one && former.push(...queue.splice(queue.indexOf(one), 1));
    const steps: Record<string, (lease: number, value: string) => unknown> = {
      campaign(lease, value) {
        const [key, rev] = [bytes(`e/${lease.toString(16)}`), host.node.view(0).revision + 1];
        if (!candidateOf(lease)) queue.push({ lease, key, rev, value, campaigns: [], wins: [], hasLed: false });
        const { campaigns, wins } = Object.assign(candidateOf(lease), { value });
        const request = { name, lease, value: bytes(value) };
        campaigns.push(open("Election/Campaign", request, ({ leader }) => wins.push(leader.rev)));
      },
      disconnect(lease) {
        for (const campaign of candidateOf(lease)?.campaigns ?? []) campaign.cancel();
        if (candidateOf(lease) !== queue[0]) leave(candidateOf(lease));
      },
      async revoke(ID) {
        leave(candidateOf(ID));
        await call("Lease/LeaseRevoke", { ID });
        await call("Lease/LeaseGrant", { ID, TTL: 3600 });
      },
      async rejoin(lease, value) {
        await steps.revoke(lease, value);
        steps.campaign(lease, value);
      },
      resign: () => leave(queue[0]) && call("Election/Resign", { leader: former.at(-1) }),
      proclaim: (_, value) =>
        queue[0] && call("Election/Proclaim", { leader: Object.assign(queue[0], { value }), value: bytes(value) }),
      async actAsFormer(lease, value) {
        const leader = former.findLast((one) => one.lease === lease);
        if (leader === undefined) return;
        expect(await call("Election/Proclaim", { leader, value: bytes(value) })).toContain("not leader");
        await call("Election/Resign", { leader });
      },
    };
    for (const ID of leases) await call("Lease/LeaseGrant", { ID, TTL: 3600 });
    await call("Election/Campaign", { name: bytes("e2") }); // another election, although its name has the same prefix
    open("Election/Observe", { name }, ({ kv }) => {
      // At its turn, the earlier of two waiting calls writes the key again.
      const isRepeat = observed.at(-1) === text(kv.value) && queue[0].campaigns.length > 1;
      if (!isRepeat) observed.push(text(kv.value));
    });
    for (let step = 0; step < 100; step++) {
      const action = pick(random, [...Object.keys(steps), "campaign", "campaign", "campaign"]);
      const where = `step ${step}: ${action}`;
      await steps[action](pick(random, leases), String(step));
      await world.sleep(30);
      if (queue[0] !== undefined && queue[0].value !== proclaimed.at(-1)) proclaimed.push(queue[0].value);
      if (queue[0] !== undefined) queue[0].hasLed = true;
      expect(observed, where).toEqual(proclaimed);
      for (const { wins, hasLed, campaigns, rev } of [...queue, ...former])
        expect(wins, where).toEqual(hasLed ? campaigns.map(() => rev) : []);
    }
  }));
