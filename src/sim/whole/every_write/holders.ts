/** The writes of lock holders that the contests among the faults do not check (U6, U8). */
import type { Client } from "../../../client/client.ts";
import { matches, show } from "../../checks/matches.ts";
import { check } from "../../run/violation.ts";
import { Session } from "../clients/session.ts";

/** The entry of a holder has its `value`, or else names its `command`. */
export async function describeHolders({ library, cluster, machine }: Session): Promise<void> {
  // Without an identity of the process, the default value is empty.
  machine.platform.identity = () => ({ host: "client", pid: 1, user: "ada", command: "sim" });
  for (const options of [{ value: "host a" }, { command: "backup.sh" }]) {
    const name = `described ${cluster.mix.count++}`;
    const checkEntry = async (): Promise<void> => {
      const locks = await library.locks({ name });
      check(matches([{ holders: [options] }], locks), "U6", () => `${show(options)} is listed as ${show(locks)}`);
    };
    for (const method of ["lock", "tryLock"] as const) {
      const lock = await library[method](name, options);
      await checkEntry();
      await lock?.release();
    }
    await library.oncePer(name, 60_000, checkEntry, options);
  }
}

/** `close` must end the leases of a lock, a registration and a kept lease. */
export async function closeAndRelease(
  { cluster, options }: Session,
  close: (client: Client) => Promise<void>,
): Promise<void> {
  const { library, reference, name } = new Session(cluster, `closing client ${cluster.mix.count++}`, options);
  const earlier = reference.store.leases;
  const own = (): readonly number[] => [...reference.store.leases.keys()].filter((id) => !earlier.has(id));
  await library.lock("closed");
  await library.register("/closed", "");
  await library.lease.keepAlive((await library.lease.grant({ ttlMs: 60_000 })).id);
  await close(library);
  check(own().length === 0, "U8", () => `${name} has not released the leases ${own().join()}`);
}
