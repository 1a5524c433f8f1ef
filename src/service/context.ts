/** The parts of the service layer that an operation may use. */
import type { Logger } from "../lib/logger.ts";
import type { Clock, NodeService } from "../store/groups/mod.ts";
import type { GroupId, Server } from "../raft/mod.ts";
import type { HostStatistics } from "../runtime/host_statistics.ts";
import type { Access } from "./access/access.ts";
import type { EventStreams } from "./cluster/event_streams.ts";
import type { NodeSurveys } from "./cluster/node_survey.ts";
import type { SnapshotStreams } from "./cluster/snapshot_streams.ts";
import type { DocumentCache } from "./keys/document_cache.ts";
import type { ServiceLimits } from "./limits.ts";
import type { RequestCounts } from "./metrics/request_counts.ts";
import type { Pipeline } from "./pipeline.ts";
import type { BodyReceiver } from "./request_bodies.ts";
import type { Router } from "./routing/router.ts";
import type { ServedSpaces } from "./spaces/served_spaces.ts";
import type { Watches } from "./watch/watches.ts";
import type { Json } from "../api/types.ts";
import type { ServicePlatform } from "./platform.ts";
import type { OutputBudget } from "../net/http/output_budget.ts";
import type { UsedCertificate } from "../net/tls/node_tls.ts";
import type { MemoryBudget } from "../lib/memory/mod.ts";

/** The service as seen from one space. This node may or may not host that space. */
export interface ServiceContext {
  readonly node: NodeService;
  readonly space: string;
  /** The Raft group of the space. */
  readonly group: GroupId;
  readonly spaces: ServedSpaces<ServiceContext>;
  readonly pipeline: Pipeline;
  readonly router: Router;
  readonly access: Access;
  readonly watches: Watches;
  readonly documents: DocumentCache;
  readonly events: EventStreams;
  readonly snapshots: SnapshotStreams;
  readonly surveys: NodeSurveys;
  readonly logger: Logger;
  readonly bodies: BodyReceiver;
  /** The budget for all work in flight. */
  readonly memory: MemoryBudget;
  /** The unsent output of all client connections. */
  readonly output: OutputBudget;
  readonly requests: RequestCounts;
  /** Null if process and disk statistics are unavailable. */
  readonly machine: HostStatistics | null;
  /** Null if the start parameters are unknown. */
  readonly start: Json<"machine">["start"];
  /** The certificates in use; empty without TLS. */
  readonly certificates: () => readonly UsedCertificate[];
  /** In PEM; empty without TLS. */
  readonly trustedCas: () => string;
  /** Whether the client port rejects every client without a certificate. */
  readonly requiresCertificate: boolean;
  readonly clock: Clock;
  readonly platform: ServicePlatform;
  readonly limits: ServiceLimits;
  /** Switches to the new addresses of a member if it responds there. Resolves to whether they are in use. */
  readonly followMember: (server: Server) => Promise<boolean>;
}
