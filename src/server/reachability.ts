/** Handles names that do not resolve yet and peers that cannot be reached, for both transports. */
import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import type { Logger } from "../lib/logger.ts";
import { sleep } from "../lib/sleep.ts";
import type { Server } from "../raft/mod.ts";

const lookupIntervalMs = 1000;
/** A peer is reported when two consecutive checks find it disconnected, so a quick restart stays quiet. */
const checkIntervalMs = 4000;

/** Waits until `host` resolves. DNS often learns the name of a new machine or pod only after the machine has started. */
export async function waitForName(host: string, logger: Logger): Promise<void> {
  if (isIP(host) !== 0) return;
  for (let attempt = 0; (await lookup(host).catch(() => null)) === null; attempt++) {
    const hint = "check DNS, or bind to an address with --listen and --listen-service";
    if (attempt % 60 === 0) logger.log("warn", "waiting for this node's host name to resolve", { host, hint });
    await sleep(lookupIntervalMs);
  }
}

interface PeerConnections {
  connected(peer: number): boolean;
  /** Why the last connection attempt failed. */
  failureOf(peer: number): string;
}

/** Logs a warning for each peer that stays unreachable, and again if the reason changes. Returns a stop function. */
export function reportUnreachablePeers(
  peers: () => readonly Server[],
  transport: PeerConnections,
  logger: Logger,
): () => void {
  /** The reason logged for each disconnected peer; null before the first warning. */
  const reported = new Map<number, string | null>();
  const check = ({ id, replicate }: Server): void => {
    if (transport.connected(id)) return void reported.delete(id);
    if (!reported.has(id)) return void reported.set(id, null);
    const reason = describeFailure(transport.failureOf(id));
    if (reported.get(id) !== reason) logger.log("warn", "peer unreachable", { peer: id, address: replicate, reason });
    reported.set(id, reason);
  };
  const timer = setInterval(() => peers().forEach(check), checkIntervalMs);
  return () => clearInterval(timer);
}

function describeFailure(code: string): string {
  if (/ENOTFOUND|EAI_|ESERVFAIL|ETIMEOUT/.test(code)) return "the host name does not resolve";
  if (code === "ECONNREFUSED") return "connection refused";
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID") return "its certificate is for another host name";
  if (code.endsWith("UNREACH")) return "no route to the host";
  return code === "timeout" ? "no response; check that the node runs and that no firewall blocks the port" : code;
}
