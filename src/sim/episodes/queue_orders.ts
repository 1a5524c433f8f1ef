/** Clients read nested ranges by creation while their keys change, on a node with short slices and little memory (I18). */
import { happens, pick } from "../run/random_draws.ts";
import type { Plan } from "../run/plan.ts";
import { defaultLimits } from "../../store/groups/mod.ts";
import type { Command } from "../workload/commands.ts";
import { noLease } from "../workload/operations.ts";
import type { CreatedQuery } from "../workload/queries.ts";
import { RequestGenerator } from "../workload/request_generator.ts";
import { Requester } from "../workload/requests.ts";
import type { Scene } from "./scene.ts";

const clientNumber = 90;
const keyCount = 36;
const roundCount = 30;

export function forQueueOrders({ seed, limits }: Plan): Partial<Plan> {
  const { waitingReadsMax, waitingReadBytesMax, responseBytesMax } = defaultLimits;
  const applyKeysMax = 2 + (seed % 7);
  return { nodes: 1, limits: { ...limits, waitingReadsMax, waitingReadBytesMax, responseBytesMax, applyKeysMax } };
}

export function readByCreation(scene: Scene): void {
  const { cluster, random } = scene;
  const host = scene.leaderOf(0);
  const watched = cluster.groups.of(0);
  const requester = new Requester(cluster, watched, clientNumber);
  const generator = new RequestGenerator(cluster.plan, random, clientNumber);
  let pending = 0;
  const call = { host, onEnd: () => pending--, onResponse: () => undefined };
  const write = (command: Command): void => {
    pending++;
    requester.write([generator.withValues(command, () => watched.history.newValueId())], call);
  };
  const keyOf = (number: number): string => `q${10 + ((number * 7) % keyCount)}`;
  const put = (key: string): void => write({ kind: "put", key, value: 0, length: 0, ifRevision: null, ...noLease });
  const settle = (): void => scene.until("the requests have ended", () => pending === 0);
  const change = (): void => {
    const key = keyOf(random.integer(1, keyCount));
    if (happens(random, 0.3)) write({ kind: "delete", key, ifRevision: null });
    else put(key);
  };

  for (let number = 0; number < keyCount; number++) {
    put(keyOf(number));
    settle();
  }
  for (let round = 0; round < roundCount; round++) {
    if (round === roundCount / 2) write({ kind: "set", settings: { history_revisions: pick(random, [1, 2, 5]) } });
    // The sizes hold no order, one order with short bounds, and all orders.
    if (round % 5 === 0) host.node?.orders.trimTo(pick(random, [0, 6000, 1e6, 1e6]));
    for (let count = pick(random, [0, 1, 25]); count > 0; count--) {
      change();
      settle();
    }
    for (let count = random.integer(1, 3); count > 0; count--) {
      pending++;
      requester.read(drawQuery(scene, watched.reference.revisionAt(watched.reference.appliedIndex)), "stale", call);
      change();
    }
    settle();
  }
}

function drawQuery({ random }: Scene, revision: number): CreatedQuery {
  return {
    kind: "created",
    start: "q",
    end: pick(random, ["r", "r", "q4", "r".repeat(8000)]),
    revision: happens(random, 0.7) ? null : Math.max(1, revision - random.integer(0, 10)),
    order: pick(random, ["oldest", "newest"] as const),
    createdMin: 0,
    createdMax: Number.MAX_SAFE_INTEGER,
    limit: pick(random, [1, 1, 3]),
    keysOnly: true,
  };
}
