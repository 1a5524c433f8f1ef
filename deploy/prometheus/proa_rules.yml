# Alert rules for proa. Each has a summary and a first command to run.
# The rules expect the job name `proa`. To monitor several clusters, give the targets of each a distinct label, such
# as `namespace` or `env`.
#
# Some rules combine the nodes of a cluster. They drop the labels that usually differ between nodes, and keep all
# others, so that one cluster never hides another. If your targets have another label of that kind, add it to every
# list that begins with `instance, pod`.
groups:
  - name: proa
    rules:
      # The size and state of each cluster, for ProaMajorityDown.
      - record: proa:targets:up
        expr: sum without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash) (up{job="proa"})
      - record: proa:targets:count
        expr: count without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash) (up{job="proa"})
      - record: proa:voters:max1h
        expr: max without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash, space) (max_over_time(proa_voters{space="default"}[1h]))
      - record: proa:has_leader:max
        expr: max without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash, space) (proa_has_leader{space="default"})

      # Availability.
      - alert: ProaNoLeader
        expr: proa_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no leader for the space {{ $labels.space }}: writes and linearizable reads fail"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaAlarm
        expr: proa_alarm == 1
        labels: { severity: critical }
        annotations:
          summary: "Alarm {{ $labels.kind }} is active on {{ $labels.instance }}"
          command: "proa doctor -e {{ $labels.instance }}"
      - alert: ProaSpaceUnavailable
        expr: proa_spaces_unavailable > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} finds no leader for {{ $value }} spaces"
          command: "proa doctor -e {{ $labels.instance }}"
      - alert: ProaMajorityDown
        # A deleted pod is no longer a target, so the size of the cluster also comes from the voters of the last hour.
        # A cluster with a leader has a quorum, even if Prometheus cannot reach its other nodes.
        expr: >-
          (
            (proa:targets:up or 0 * proa:voters:max1h) <= proa:voters:max1h / 2
            or proa:targets:up <= proa:targets:count / 2
          ) unless proa:has_leader:max == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no quorum, with {{ $value }} of its nodes up"
          command: "proa cluster status"
      - alert: ProaOneFailureFromQuorumLoss
        expr: proa_failures_tolerated == 0 and proa_voters > 2
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The space {{ $labels.space }}, led by {{ $labels.instance }}, loses quorum if one more voter fails"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaNodeDown
        expr: up{job="proa"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is down"
          command: "proa node status -e {{ $labels.instance }}"
      - alert: ProaPeerUnreachable
        expr: proa_peer_active == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.peer }} does not respond to the leader, {{ $labels.instance }}"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaManyLeaderChanges
        expr: max without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash) (increase(proa_leader_changes_total[15m])) >= 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} leader changes in 15 minutes: nodes are overloaded, or their network or disks are slow"
          command: "proa cluster status --watch"

      # Errors and latency.
      - alert: ProaFailedProposals
        expr: sum without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash, reason) (increase(proa_proposals_failed_total{reason!="overloaded"}[15m])) > 5
        for: 15m # so that one failover does not raise it
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} writes failed in 15 minutes while leadership changed"
          command: "proa cluster status --watch"
      - alert: ProaOverloaded
        expr: increase(proa_proposals_failed_total{reason="overloaded"}[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is overloaded and rejects writes"
          command: "proa node status -e {{ $labels.instance }}"
      - alert: ProaFailedRequests
        expr: >-
          sum without (method, code) (rate(proa_http_requests_total{code=~"5..", route!="/readyz"}[5m]))
          / sum without (method, code) (rate(proa_http_requests_total{route!="/readyz"}[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.route }} at {{ $labels.instance }} fail"
          command: "proa probe -e {{ $labels.instance }}"
      - alert: ProaFailedRpcRequests
        expr: >-
          sum without (kind, outcome) (rate(proa_rpc_requests_total{outcome=~"not_applied|unknown"}[5m]))
          / sum without (kind, outcome) (rate(proa_rpc_requests_total[5m])) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests over /rpc at {{ $labels.instance }} fail"
          command: "proa probe -e {{ $labels.instance }}"
      - alert: ProaSlowCommits
        expr: histogram_quantile(0.99, rate(proa_commit_duration_seconds_bucket[5m])) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "p99 commit latency is {{ $value | humanizeDuration }}: check the disks and the network"
          command: "proa cluster status -e {{ $labels.instance }}"

      # Causes.
      - alert: ProaSlowFsync
        expr: histogram_quantile(0.99, rate(proa_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          command: "iostat -x 5 3"
      - alert: ProaVerySlowFsync
        expr: histogram_quantile(0.99, rate(proa_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "p99 fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}, about as long as an election timeout"
          command: "iostat -x 5 3"
      - alert: ProaSlowApply
        expr: histogram_quantile(0.99, rate(proa_apply_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "p99 apply latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          command: "proa node status -e {{ $labels.instance }}"
      - alert: ProaSlowPeer
        expr: proa_peer_round_trip_seconds > 0.15
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A round trip from {{ $labels.instance }} to node {{ $labels.peer }} takes {{ $value | humanizeDuration }}"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaFollowerLags
        expr: proa_peer_lag_entries > 1000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.peer }} is {{ $value }} log entries behind"
          command: "proa cluster status --watch -e {{ $labels.instance }}"
      - alert: ProaInternalErrors
        expr: increase(proa_internal_errors_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} had an internal error: report the stack trace in its log as a bug"
          command: "proa node status -e {{ $labels.instance }}"
      - alert: ProaRestarts
        expr: changes(process_start_time_seconds{job="proa"}[15m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} was started {{ $value }} times in 15 minutes"
          command: "proa node status -e {{ $labels.instance }}"
      - alert: ProaForeignFrames
        expr: sum without (reason) (increase(proa_transport_frames_refused_total[15m])) > 10
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} receives corrupt peer messages, or messages for another cluster, key or protocol"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaVersionsDiffer
        expr: count without (version) (count without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash, runtime) (proa_build_info)) > 1
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "The nodes of the cluster run {{ $value }} versions: an upgrade was not finished"
          command: "proa cluster status"

      # Capacity.
      - alert: ProaDiskAlmostFull
        expr: proa_disk_available_bytes / proa_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free"
          command: "df -h"
      - alert: ProaDiskFillsUp
        # A new log grows until its first snapshot, so ignore the trend while the disk is mostly free.
        expr: >-
          predict_linear(proa_disk_available_bytes[4h], 24 * 3600) < 0
          and proa_disk_available_bytes / proa_disk_size_bytes < 0.4
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within a day"
          command: "df -h"
      - alert: ProaFileDescriptors
        expr: process_open_fds{job="proa"} / process_max_fds{job="proa"} > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open"
          command: "proa node status -e {{ $labels.instance }}"
      - alert: ProaBackupOverdue
        expr: >-
          min without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash) (proa_backup_age_seconds)
          > 2 * max without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash) (proa_backup_interval_seconds) + 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster has had no complete backup for {{ $value | humanizeDuration }}"
          command: "proa backup status"
      - alert: ProaCertificateExpires
        expr: proa_certificate_expiry_time_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of the {{ $labels.kind }} at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          command: "proa cert show {{ $labels.instance }}"
      - alert: ProaClientCertificateExpires
        expr: >-
          min without (instance, pod, node, host, zone, kubernetes_pod_name, statefulset_kubernetes_io_pod_name, apps_kubernetes_io_pod_index, controller_revision_hash) (proa_client_certificate_expiry_time_seconds)
          - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A client certificate without a successor {{ if lt $value 0.0 }}has expired{{ else }}expires in {{ $value | humanizeDuration }}{{ end }}"
          command: "proa doctor"
