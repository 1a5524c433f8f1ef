/** Starts replicas of `proa/raft` in this process, on real sockets and disks. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Replica, type ReplicaOptions, startReplica } from "../../src/raft_library.ts";
import { freePort } from "../helpers/free_port.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { localNode, TestAuthority } from "../net/tls/certificates.ts";
import { Journal } from "./journal.ts";

type Start = (
  id: number,
  options?: Partial<ReplicaOptions>,
  library?: { startReplica: typeof startReplica },
) => Promise<Replica>;
export const patient = { timeoutMs: 30_000 };

/** `list` has one more server than the cluster, for a replica that joins. */
export async function withReplicas(
  count: number,
  body: (start: Start, list: string[], directory: string) => Promise<void>,
): Promise<void> {
  const list: string[] = [];
  for (let id = 1; id <= count + 1; id++)
    list.push(`${id},127.0.0.1:${await freePort()},127.0.0.1:${await freePort()}`);
  const servers = list.slice(0, count).join(";");
  await inTempDirectory(async (directory) => {
    const started: Replica[] = [];
    const start: Start = async (id, options, library = { startReplica }) => {
      const replica = await library.startReplica({
        id,
        servers,
        data: join(directory, String(id)),
        machine: () => new Journal(),
        snapshotEntries: 5,
        ...options,
      });
      started.push(replica);
      return replica;
    };
    try {
      await body(start, list, directory);
    } finally {
      await Promise.all(started.map((replica) => replica.stop()));
    }
  });
}

export async function nodeCertificate(directory: string): Promise<{ ca: string; cert: string; key: string }> {
  const material = await (await TestAuthority.make()).issue("node", localNode);
  const files = { ca: join(directory, "ca"), cert: join(directory, "cert"), key: join(directory, "key") };
  for (const name of ["ca", "cert", "key"] as const) writeFileSync(files[name], material[name], { mode: 0o600 });
  return files;
}

export const errorOf = (promise: Promise<unknown>): Promise<string> => promise.then(() => "no error", String);
