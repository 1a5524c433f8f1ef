/** Network fault injection for a node started with `--allow-faults`. Other nodes do not load this file. */
import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import type { DemoOrders } from "../protocols/rest/cluster/demo_routes.ts";
import type { FaultOrders } from "../protocols/rest/cluster/fault_routes.ts";
import type { PeerLinks } from "../service/routing/peer_links.ts";
import { faultLine } from "../faults/fault_text.ts";
import { FaultyRequests } from "../faults/faulty_requests.ts";
import { FaultyTransport } from "../faults/faulty_transport.ts";
import { LinkFaults } from "../faults/link_faults.ts";
import type { Logger } from "../lib/logger.ts";
import { seededRandom } from "../lib/random.ts";
import { DemoDesk } from "../demo/demo_orders.ts";
import { faultJson, readFaults, secretIn } from "../demo/fault_files.ts";
import { systemClock } from "../runtime/system_clock.ts";
import type { Transport } from "../transport/mod.ts";

export interface Breakable {
  /** The peer transport, wrapped to inject faults. */
  readonly transport: Transport;
  /** Injects faults into the node's requests to the service ports of peers. */
  readonly links: PeerLinks;
  readonly orders: FaultOrders;
  /** Calls `listener` with a one-line summary of the faults: now if there are any, and after each change. */
  listen(listener: (links: string) => void): void;
  /** Runs control commands for the node's demo cluster; null if the node is not part of a demo. */
  readonly demo: DemoOrders | null;
}

export interface BreakableOptions {
  readonly self: number;
  /** The directory given with `--allow-faults`. */
  readonly directory: string;
  readonly kind: "tcp" | "udp";
  readonly logger: Logger;
  /** The command line that runs proa. */
  readonly program: readonly string[];
}

/** Wraps `transport` with fault injection, and applies the current faults. */
export function makeBreakable(
  transport: Transport,
  { self, directory, kind, logger, program }: BreakableOptions,
): Breakable {
  secretIn(directory); // created before the first fault command needs it
  const faults = new LinkFaults();
  const random = seededRandom(randomBytes(4).readUInt32BE());
  const shared = { self, faults, random, timers: systemClock };
  let listener: (links: string) => void = () => undefined;
  const reload = (): void => {
    const before = faultLine(faults.list);
    faults.replace(readFaults(directory));
    const broken = faultLine(faults.list);
    if (broken === before) return;
    listener(broken);
    if (broken === "") logger.log("info", "links healed");
    else logger.log("info", "network faults injected", { links: broken });
  };
  reload();
  const isSecret = (text: string): boolean => timingSafeEqual(digest(text), digest(secretIn(directory)));
  const desk = DemoDesk.of(directory, program);
  return {
    transport: new FaultyTransport(transport, { ...shared, isOrdered: kind === "tcp" }),
    links: new FaultyRequests(shared),
    orders: { reload, isSecret, list: () => faults.list.map(faultJson) },
    listen: (other) => {
      listener = other;
      if (faults.list.length > 0) listener(faultLine(faults.list));
    },
    demo: desk === null ? null : { isSecret, state: () => desk.state(), run: (words) => desk.run(words) },
  };
}

/** Digests have equal length, so a comparison leaks nothing about the secret. */
function digest(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}
