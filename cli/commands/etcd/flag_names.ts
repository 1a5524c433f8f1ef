/** The flags of etcd 3.4 to 3.7. A flag has the same meaning with the prefix `experimental-`. */

/** Boolean flags, which take a value only after `=`. */
export const booleanFlags = splitNames(`
  auto-tls client-cert-auth compact-hash-check-enabled debug discovery-insecure-skip-tls-verify
  discovery-insecure-transport enable-distributed-tracing enable-grpc-gateway enable-lease-checkpoint
  enable-lease-checkpoint-persist enable-log-rotation enable-pprof enable-v2 force-new-cluster initial-corrupt-check
  initial-election-tick-advance memory-mlock peer-auto-tls peer-client-cert-auth peer-skip-client-san-verification
  pre-vote socket-reuse-address socket-reuse-port stop-grpc-service-on-defrag strict-reconfig-check
  txn-mode-write-with-shared-buffer unsafe-no-fsync next-cluster-version-compatible version
`);

const valueFlags = splitNames(`
  advertise-client-urls auth-token auth-token-ttl auto-compaction-mode auto-compaction-retention backend-batch-interval
  backend-batch-limit backend-bbolt-freelist-type bcrypt-cost bootstrap-defrag-threshold-megabytes cert-file
  cipher-suites client-cert-allowed-hostname client-cert-file client-crl-file client-key-file compact-hash-check-time
  compaction-batch-limit compaction-sleep-interval config-file corrupt-check-time cors data-dir discovery
  discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints discovery-fallback discovery-keepalive-time
  discovery-keepalive-timeout discovery-key discovery-password discovery-proxy discovery-request-timeout discovery-srv
  discovery-srv-name discovery-token discovery-user distributed-tracing-address distributed-tracing-instance-id
  distributed-tracing-sampling-rate distributed-tracing-service-name downgrade-check-time election-timeout enable-v2v3
  feature-gates grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout heartbeat-interval host-whitelist
  initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token key-file
  listen-client-http-urls listen-client-urls listen-metrics-urls listen-peer-urls log-format log-level log-output
  log-outputs log-package-levels log-rotation-config-json logger max-concurrent-streams max-learners max-request-bytes
  max-snapshots max-txn-ops max-wals metrics name peer-cert-allowed-cn peer-cert-allowed-hostname peer-cert-file
  peer-client-cert-file peer-client-key-file peer-crl-file peer-key-file peer-trusted-ca-file proxy proxy-dial-timeout
  proxy-failure-wait proxy-read-timeout proxy-refresh-interval proxy-write-timeout quota-backend-bytes raft-read-timeout
  raft-write-timeout self-signed-cert-validity snapshot-catchup-entries snapshot-count tls-max-version tls-min-version
  trusted-ca-file v2-deprecation wal-dir warning-apply-duration warning-unary-request-duration
  watch-progress-notify-interval
`);

export const flagNames: readonly string[] = [...booleanFlags, ...valueFlags];

/** The flags that limit which certificates a side accepts. Ignoring one would admit clients that it excludes. */
export const certificateChecks = {
  client: ["client-cert-auth", "client-cert-allowed-hostname", "client-crl-file"],
  peer: ["peer-client-cert-auth", "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "peer-crl-file"],
} as const;

/** The flag that `name` stands for; null if etcd has none. */
export function flagNamed(name: string): string | null {
  const stable = name.replace(/^experimental-/, "");
  return flagNames.includes(stable) ? stable : null;
}

function splitNames(text: string): readonly string[] {
  return text.trim().split(/\s+/);
}
