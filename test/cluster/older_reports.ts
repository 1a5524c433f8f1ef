/** Makes a node look like one of 0.5.0, whose health reports say nothing about its disk. */
import { decodeReport, encodeReport } from "../../src/server/health/report.ts";
import type { VirtualNode } from "./virtual_cluster.ts";

/** Changes the reports that `receiver` gets from node `from`, until `receiver` restarts. */
export function hideStallReports(receiver: VirtualNode, from: number): void {
  const { transport } = receiver.node;
  const { onReport } = transport;
  transport.onReport = (message) => {
    if (message.from !== from) return onReport(message);
    onReport({ ...message, payload: encodeReport({ ...decodeReport(message.payload), stalls: undefined }) });
  };
}
