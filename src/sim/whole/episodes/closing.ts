/** A client that is closed while its calls are in flight, by a timer or from one of its own callbacks (U8). */
import type { Client } from "../../../client/client.ts";
import type { Lock } from "../../../client/leases/lock.ts";
import { asProaError, ProaError } from "../../../lib/errors.ts";
import { sample } from "../../run/random_draws.ts";
import { check } from "../../run/violation.ts";
import { Draws } from "../calls/draws.ts";
import { protocols } from "../clients/caller.ts";
import type { Stage } from "./stage.ts";

/** The program that uses the client. */
interface Program {
  readonly client: Client;
  readonly prefix: string;
  /** The body of every callback and loop. It may close the client. */
  readonly callback: () => void;
  /** Takes a lease that the client renews, and the signal that reports the end of its renewals. */
  readonly onLease: (id: number, ended: AbortSignal) => void;
}

const ttlMs = 1000;

const activities: Readonly<Record<string, (program: Program) => Promise<unknown>>> = {
  lock: async (program) =>
    hold(
      program,
      await program.client.lock("closed", { ttlMs, onWaiting: program.callback, onRenewed: program.callback }),
    ),
  tryLock: async (program) => hold(program, await program.client.tryLock("closed try", { ttlMs })),
  campaign: async (program) =>
    hold(program, await program.client.election("closed").campaign("v", { ttlMs, onWaiting: program.callback })),
  register: ({ client, prefix }) => client.register(`${prefix}registered`, "v", { ttlMs }),
  async keepAlive({ client, callback, onLease }) {
    const { id } = await client.lease.grant({ ttlMs });
    onLease(id, (await client.lease.keepAlive(id, { onRenewed: callback })).ended);
  },
  oncePer: ({ client, callback }) => client.oncePer("closed job", 1000, callback, { ttlMs }),
  update: ({ client, prefix, callback }) => client.update(`${prefix}updated`, () => (callback(), "v")),
  watch: ({ client, prefix, callback }) => iterate(client.watch({ prefix }, { initial: true }), callback),
  mirror: ({ client, prefix, callback }) => iterate(client.mirror({ prefix }), callback),
  follow: ({ client, prefix, callback }) => iterate(client.prefix(prefix).follow(), callback),
  observe: ({ client, callback }) => iterate(client.election("closed").observe(), callback),
  waitFor: ({ client, prefix }) => client.waitFor({ key: `${prefix}never` }),
  members: ({ client }) => client.admin.members(),
};

const closings: readonly ((client: Client) => Promise<void> | void)[] = [
  (client) => client.close(),
  (client) => client[Symbol.dispose](),
  (client) => client.close({ release: true }),
  (client) => client[Symbol.asyncDispose](),
];

export async function closeInMidCall(stage: Stage): Promise<void> {
  const { cluster, prefix, isCalm } = stage;
  const session = await stage.connect();
  const { library: client, name, reference } = session;
  const draw = new Draws(session);
  const leases = new Map<number, AbortSignal>();
  const pending = new Set<string>();
  const closed = Promise.withResolvers<undefined>();
  let phase: "open" | "releasing" | "closed" | "silent" = "open";
  const close = async (): Promise<void> => {
    if (phase !== "open") return;
    const held = [...leases].flatMap(([id, ended]) => (ended.aborted ? [] : id));
    phase = "releasing";
    const releasing = draw.of(closings)(client);
    if (releasing instanceof Promise) {
      await releasing.catch(asProaError);
      const left = held.find((id) => reference.store.leases.has(id));
      check(left === undefined || !isCalm, "U8", () => `${name} has not released lease ${left}`);
    }
    phase = "closed";
    closed.resolve(undefined);
  };
  const callback = (): void => {
    check(phase !== "silent", "U8", () => `${name} ran a callback after it was closed`);
    if (draw.chance(0.1)) cluster.spawn(close());
  };
  const program: Program = { client, prefix, callback, onLease: (id, ended) => void leases.set(id, ended) };
  const start = async ([activity, run]: [string, (typeof activities)[string]]): Promise<void> => {
    const isLate = phase === "closed";
    pending.add(activity);
    const outcome = await run(program).catch(asProaError);
    pending.delete(activity);
    if (!(outcome instanceof ProaError)) return check(!isLate, "U8", () => `${activity} works on a closed client`);
    // `oncePer` reports an earlier failure only after it has cleaned up.
    const hasOtherCause = phase === "open" || (!isCalm && (phase === "releasing" || activity === "oncePer"));
    check(
      hasOtherCause || namesClose(outcome),
      "U8",
      () => `${activity} of a closed client failed with ${outcome.code}: ${outcome.message}`,
    );
  };
  hold(program, await client.tryLock("closed", { ttlMs }));
  const soon = (): Promise<void> => Promise.race([session.sleep(draw.roundTripsMs(2)), closed.promise]);
  for (const activity of sample(stage.random, Object.entries(activities), 6))
    cluster.spawn(soon().then(() => start(activity)));
  await Promise.race([session.sleep(draw.roundTripsMs(draw.of([2, 8, 12]))), closed.promise]);
  const calls = draw.some(3, 3, () => callUntilClosed(new Draws(session)));
  await session.sleep(draw.roundTripsMs(0.7));
  await Promise.all([close(), closed.promise, ...calls]);
  for (const again of closings) await again(client);
  // A client that was paused runs its timers first.
  for (let turns = 0; turns < 3; turns++) await session.sleep(1);
  phase = "silent";
  check(pending.size === 0, "U8", () => `${[...pending].join()} of a closed client has not ended`);
  check(
    leases.values().every(({ aborted }) => aborted),
    "U8",
    () => `${name} was closed, and did not tell a holder`,
  );
}

function hold({ onLease }: Program, lock: Lock | null): void {
  if (lock !== null) onLease(Number(lock.key.split("/").at(-1)), lock.lost);
}

async function iterate(steps: AsyncIterator<unknown>, body: () => void): Promise<void> {
  while ((await steps.next()).done !== true) body();
  check(false, "U8", () => "a loop has ended without an error");
}

/** A close rejects a call, interrupts a write that was sent, or ends a session that has just begun. */
function namesClose({ code }: ProaError): boolean {
  return ["STOPPING", "OUTCOME_UNKNOWN", "LOCK_LOST", "LEASE_LOST"].includes(code);
}

/** A write that the close rejects as not applied must have no effect (U3). */
function callUntilClosed(draw: Draws): Promise<unknown> {
  const { session } = draw;
  const { calls, usual } = protocols.library;
  const drawn = [calls[draw.of(usual)]?.(draw) ?? []].flat();
  return Promise.all(
    drawn.map((call) =>
      session.cluster.calls.run(session, {
        ...call,
        tolerates: [...(call.tolerates ?? []), "STOPPING", "OUTCOME_UNKNOWN"],
      }),
    ),
  );
}
