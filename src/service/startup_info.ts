/** The node's startup settings, as `GET /v1/machine` reports them. */

/** The field names match the response. */
export interface StartupInfo {
  /** The listen address, as `host:port`. */
  readonly replicate: string;
  readonly service: string;
  readonly directory: string;
  readonly election_timeout_ms: number;
  readonly heartbeat_ms: number;
  /** Whether clients are served only with a certificate. */
  readonly needs_certificate: boolean;
  /** Whether the node accepts injected link faults. */
  readonly takes_faults: boolean;
}
