/** Network fault injection for a node started with `--allow-faults`. Other nodes do not load this file. */
import { randomBytes } from "node:crypto";
import type { FaultControl, DemoControl } from "../protocols/rest/cluster/fault_routes.ts";
import type { PeerLinks } from "../service/routing/peer_links.ts";
import { faultLine } from "../faults/fault_text.ts";
import { FaultyRequests } from "../faults/faulty_requests.ts";
import { FaultyTransport } from "../faults/faulty_transport.ts";
import { LinkFaults } from "../faults/link_faults.ts";
import type { Logger } from "../lib/logger.ts";
import { seededRandom } from "../lib/random.ts";
import { DemoController } from "../demo/demo_controller.ts";
import { faultJson, readFaults, ensureSecret } from "../demo/fault_files.ts";
import { systemClock } from "../runtime/system_clock.ts";
import type { Transport } from "../transport/mod.ts";
import { isSameSecret } from "../auth/join_token.ts";

export interface FaultInjection {
  /** The peer transport, wrapped to inject faults. */
  readonly transport: Transport;
  /** Injects faults into the node's requests to the service ports of peers. */
  readonly links: PeerLinks;
  readonly control: FaultControl;
  /** Calls `listener` with a one-line summary of the faults: now if there are any, and after each change. */
  listen(listener: (links: string) => void): void;
  /** Runs control commands for the node's demo cluster; null if the node is not part of a demo. */
  readonly demo: DemoControl | null;
}

export interface FaultInjectionOptions {
  readonly self: number;
  /** The directory given with `--allow-faults`. */
  readonly directory: string;
  readonly kind: "tcp" | "udp";
  readonly logger: Logger;
  /** The command line that runs proa. */
  readonly program: readonly string[];
}

/** Wraps `transport` with fault injection, and applies the current faults. */
export function withFaultInjection(
  transport: Transport,
  { self, directory, kind, logger, program }: FaultInjectionOptions,
): FaultInjection {
  ensureSecret(directory); // created before the first fault command needs it
  const faults = new LinkFaults();
  const random = seededRandom(randomBytes(4).readUInt32BE());
  const shared = { self, faults, random, timers: systemClock };
  let listener: (links: string) => void = () => undefined;
  const reload = (): void => {
    const before = faultLine(faults.list);
    faults.replace(readFaults(directory));
    const activeFaults = faultLine(faults.list);
    if (activeFaults === before) return;
    listener(activeFaults);
    if (activeFaults === "") logger.log("info", "links healed");
    else logger.log("info", "network faults injected", { links: activeFaults });
  };
  reload();
  const isSecret = (text: string): boolean => isSameSecret(text, ensureSecret(directory));
  const demoControl = DemoController.of(directory, program);
  return {
    transport: new FaultyTransport(transport, { ...shared, isOrdered: kind === "tcp" }),
    links: new FaultyRequests(shared),
    control: { reload, isSecret, list: () => faults.list.map(faultJson) },
    listen: (other) => {
      listener = other;
      if (faults.list.length > 0) listener(faultLine(faults.list));
    },
    demo:
      demoControl === null
        ? null
        : { isSecret, state: () => demoControl.state(), run: (args) => demoControl.run(args) },
  };
}
