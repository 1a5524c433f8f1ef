/** What a metric is: its name and meaning as Prometheus shows them, and where its values come from. */
import type { Durations } from "../../lib/duration_histogram.ts";
import type { NodeMetrics, NodeStatus, ReplicaStatus } from "../../node/mod.ts";
import type { DataFigures, ProcessFigures } from "../../runtime/machine.ts";
import type { ShownCertificate } from "../access/tls.ts";
import type { BackupStatus } from "../backup/schedule.ts";
import type { RequestCounts } from "./request_counts.ts";
import type { Sample } from "./sample.ts";

/** Everything that the metrics of one scrape are read from. */
export interface Readings {
  readonly status: NodeStatus;
  readonly node: NodeMetrics;
  readonly requests: RequestCounts;
  readonly watchers: number;
  readonly backup?: BackupStatus;
  /** Spaces besides `default` that the node has; left out where there are none. */
  readonly others?: readonly SpaceReadings[];
  /** Null where nothing measures this process, or the disk does not answer in time. */
  readonly process: ProcessFigures | null;
  readonly data: DataFigures | null;
  /** Left out where the node speaks no TLS. */
  readonly certificates?: readonly ShownCertificate[];
}

/** The readings that do not depend on the kind of state machine. */
export interface ReplicaReadings {
  readonly status: ReplicaStatus;
  readonly node: Pick<NodeMetrics, "counted" | "syncs" | "peers"> & {
    readonly load: { readonly pendingWrites: number };
  };
}

/** What the metrics of a space are read from, by its name. */
export interface SpaceReadings {
  readonly space: string;
  readonly status: NodeStatus;
  readonly node: NodeMetrics;
  /** Bytes; 0: none. */
  readonly quota: number;
}

export interface Metric<Source = Readings> {
  readonly name: string;
  readonly type: "counter" | "gauge" | "histogram";
  /** The name ends with it, before `_total`. */
  readonly unit?: "seconds" | "bytes";
  /** One line, without a full stop. */
  readonly help: string;
  /** In the order in which they are written. The values of each come from a fixed set, or from the members of the cluster. */
  readonly labels?: readonly string[];
  /** One value for a metric without labels; null where this node has none. */
  readonly read: (readings: Source) => number | Durations | null | readonly Sample[];
  /** For spaces besides `default`, of which there may be thousands; without it there are no such figures. */
  readonly readOther?: (readings: SpaceReadings) => number | null;
}
