# Alerts for clusters of proa. Each says what is wrong, and which command looks into it.
# `up` is that of the job `proa`; one job, or one more label of the targets, for each cluster keeps clusters apart.
groups:
  - name: proa
    rules:
      # Nothing can be written, or soon will not be.
      - alert: ProaNoLeader
        expr: proa_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no leader: it takes no writes and no linearizable reads"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaMajorityDown
        expr: sum without (instance) (up{job="proa"}) <= count without (instance) (up{job="proa"}) / 2
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Only {{ $value }} nodes of {{ $labels.job }} answer, which is no majority"
          command: "proa cluster status"
      - alert: ProaOneFailureFromQuorumLoss
        expr: proa_failures_tolerated == 0 and proa_voters > 2
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The cluster of {{ $labels.instance }} stops taking writes when one more voter fails"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaNodeDown
        expr: up{job="proa"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          command: "proa node status -e {{ $labels.instance }}"
      - alert: ProaPeerUnreachable
        expr: proa_peer_active == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.peer }} does not answer the leader, {{ $labels.instance }}"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaManyLeaderChanges
        expr: max without (instance) (increase(proa_leader_changes_total[15m])) >= 4
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} leaders in 15 minutes: nodes are overloaded, or their network or disks are slow"
          command: "proa cluster status --watch"

      # Clients notice.
      - alert: ProaFailedProposals
        expr: sum without (instance, reason) (increase(proa_proposals_failed_total{reason!="overloaded"}[15m])) > 5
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
          summary: "{{ $labels.instance }} refuses writes: more arrive than it can commit"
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
          summary: "One in a hundred log entries takes {{ $value | humanizeDuration }} to commit: see disks and round trips"
          command: "proa cluster status -e {{ $labels.instance }}"

      # Why it is slow, or about to fail.
      - alert: ProaSlowFsync
        expr: histogram_quantile(0.99, rate(proa_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for one in a hundred syncs"
          command: "iostat -x 5 3"
      - alert: ProaVerySlowFsync
        expr: histogram_quantile(0.99, rate(proa_fsync_duration_seconds_bucket[5m])) > 0.5
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for one in a hundred syncs, about as long as an election timeout"
          command: "iostat -x 5 3"
      - alert: ProaSlowApply
        expr: histogram_quantile(0.99, rate(proa_apply_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} spends {{ $value | humanizeDuration }} at a time on applying entries, and answers nothing meanwhile"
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
          summary: "Node {{ $labels.peer }} lags {{ $value }} log entries"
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
          summary: "{{ $labels.instance }} refuses messages at its replicate port: another cluster, key or protocol, or a damaged network"
          command: "proa cluster status -e {{ $labels.instance }}"
      - alert: ProaVersionsDiffer
        expr: count without (version) (count without (instance, runtime) (proa_build_info)) > 1
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "The nodes of {{ $labels.job }} run {{ $value }} versions: an upgrade was not finished"
          command: "proa cluster status"

      # What runs out.
      - alert: ProaDiskAlmostFull
        expr: proa_disk_available_bytes / proa_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} left: a node whose disk is full stops"
          command: "df -h"
      - alert: ProaDiskFillsUp
        # A log that has just begun grows until its first snapshot: while there is plenty of room that means nothing.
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
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open, and refuses clients when it has no more"
          command: "proa node status -e {{ $labels.instance }}"
      - alert: ProaBackupOverdue
        expr: min by (job) (proa_backup_age_seconds) > 2 * max by (job) (proa_backup_interval_seconds) + 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has had no complete backup for {{ $value | humanizeDuration }}"
          command: "proa snapshot status"
      - alert: ProaCertificateExpires
        expr: proa_certificate_expiry_time_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of the {{ $labels.kind }} at {{ $labels.instance }} ends within {{ $value | humanizeDuration }}: then nodes and clients refuse each other"
          command: "proa cert show {{ $labels.instance }}"
