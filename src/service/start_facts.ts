/** How the node was started, as `GET /v1/machine` tells it. */

/** Names are those of the answer. */
export interface StartFacts {
  /** Where it listens, as `host:port`. */
  readonly replicate: string;
  readonly service: string;
  readonly directory: string;
  readonly election_timeout_ms: number;
  readonly heartbeat_ms: number;
  /** Whether clients are served only with a certificate. */
  readonly needs_certificate: boolean;
  /** Whether it breaks its links when it is told to. */
  readonly takes_faults: boolean;
}
