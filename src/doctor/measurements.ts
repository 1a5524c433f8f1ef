/** Derives parts of an examination from the responses of the nodes, however they were requested. */
import type { NodeReport, PeerReport } from "../api/node_status.ts";
import type { Json } from "../api/types.ts";
import { sleep } from "../lib/sleep.ts";
import { isMemberName } from "../net/tls/member_certificate.ts";
import { type Examination, type MachineReport, syncMsMax } from "./examination.ts";

/** Sends `GET /v1/machine` to one node; null if that fails. */
export type AskMachine = (sync?: true) => Promise<Json<"machine"> | null>;

/** How often a slow disk is measured, and the pause between measurements that lets other I/O finish. */
const syncAttempts = 3;
const syncPauseMs = 200;

/** Leaves the disk to {@link measureSync}, because waiting for the sync would distort the clock measurement. */
export async function readMachine(ask: AskMachine): Promise<MachineReport | null> {
  const sentAt = Date.now();
  const machine = await ask();
  const clockErrorMs = (Date.now() - sentAt) / 2;
  return (
    machine && {
      // Older builds omit these fields.
      certificates: [],
      memory: null,
      ...(machine as Omit<typeof machine, "certificates" | "memory">),
      clockErrorMs,
      clockAheadMs: Date.parse(machine.time) - sentAt - clockErrorMs,
    }
  );
}

/** Retries a slow measurement and returns the minimum, because other processes may have been using the disk. */
export async function measureSync(ask: AskMachine): Promise<number | null> {
  let shortest: number | null = null;
  for (let attempts = 0; attempts < syncAttempts && (shortest ?? Infinity) > syncMsMax; attempts++) {
    if (attempts > 0) await sleep(syncPauseMs);
    const { sync_ms: syncMs = null } = (await ask(true)) ?? {};
    if (syncMs === null) break;
    shortest = Math.min(syncMs, shortest ?? Infinity);
  }
  return shortest;
}

/** Whether the cluster was created with `--init`. */
export function hasOwnCa(machines: Examination["machines"]): boolean {
  return [...machines.values()].some(({ certificates }) => certificates.some(({ name }) => isMemberName(name)));
}

/**
 * The peers that are missing entries that the leader had at the first survey. Empty after a change of term, because a
 * new leader first has to probe its followers.
 */
export function laggingPeers(now: NodeReport, before: NodeReport | null): readonly PeerReport[] {
  if (before?.term !== now.term) return [];
  return now.peers.filter(({ match, active }) => active && match < before.last_index);
}

/** The shortest round-trip time from the leader to each node. Milliseconds. */
export function roundTripsOf(...surveys: readonly (readonly NodeReport[])[]): ReadonlyMap<number, number> {
  const shortest = new Map<number, number>();
  for (const { id, rtt_ms: millis } of surveys.flat().flatMap(({ peers }) => peers))
    if (millis !== null) shortest.set(id, Math.min(millis, shortest.get(id) ?? Infinity));
  return shortest;
}
