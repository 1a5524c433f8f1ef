# Each alert on the figures that should raise it. test/long/deploy/alerts_test.ts runs every case with the labels of
# Kubernetes, and beside the healthy cluster of the first case.
rule_files: [../../deploy/prometheus/proa_rules.yml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster under load, with a leader change, raises nothing
    interval: 1m
    input_series:
      - { series: 'up{job="proa",instance="a"}', values: "1x500" }
      - { series: 'up{job="proa",instance="b"}', values: "1x500" }
      - { series: 'up{job="proa",instance="c"}', values: "1x500" }
      - { series: 'proa_has_leader{job="proa",instance="a",space="default"}', values: "1x500" }
      - { series: 'proa_backup_age_seconds{job="proa",instance="a"}', values: "60x500" }
      - { series: 'proa_backup_interval_seconds{job="proa",instance="a"}', values: "86400x500" }
      - { series: 'proa_leader_changes_total{job="proa",instance="a"}', values: "1x35 2x465" }
      - { series: 'proa_failures_tolerated{job="proa",instance="a",space="default"}', values: "1x500" }
      - { series: 'proa_voters{job="proa",instance="a",space="default"}', values: "3x500" }
      - { series: 'proa_peer_active{job="proa",instance="a",peer="2"}', values: "1x500" }
      - { series: 'proa_peer_lag_entries{job="proa",instance="a",peer="2"}', values: "40x500" }
      - { series: 'proa_peer_round_trip_seconds{job="proa",instance="a",peer="2"}', values: "0.001x500" }
      - {
          series: 'proa_proposals_failed_total{job="proa",instance="a",reason="leadership_lost"}',
          values: "0x35 3000x465",
        }
      - { series: 'proa_proposals_failed_total{job="proa",instance="a",reason="overloaded"}', values: "0x35 3000x465" }
      - {
          series: 'proa_http_requests_total{job="proa",instance="a",route="/",method="PUT",code="200"}',
          values: "0+6000x500",
        }
      - {
          series: 'proa_http_requests_total{job="proa",instance="a",route="/",method="PUT",code="504"}',
          values: "0+6x500",
        }
      - { series: 'proa_http_requests_total{job="proa",instance="a",route="/readyz",code="503"}', values: "0+6x500" }
      - { series: 'proa_rpc_requests_total{job="proa",instance="a",kind="write",outcome="ok"}', values: "0+6000x500" }
      - { series: 'proa_commit_duration_seconds_bucket{job="proa",instance="a",le="0.004"}', values: "0+6000x500" }
      - { series: 'proa_commit_duration_seconds_bucket{job="proa",instance="a",le="+Inf"}', values: "0+6000x500" }
      - { series: 'proa_fsync_duration_seconds_bucket{job="proa",instance="a",le="0.001"}', values: "0+6000x500" }
      - { series: 'proa_fsync_duration_seconds_bucket{job="proa",instance="a",le="+Inf"}', values: "0+6000x500" }
      - { series: 'proa_apply_duration_seconds_bucket{job="proa",instance="a",le="0.001"}', values: "0+6000x500" }
      - { series: 'proa_apply_duration_seconds_bucket{job="proa",instance="a",le="+Inf"}', values: "0+6000x500" }
      - { series: 'proa_transport_frames_refused_total{job="proa",instance="a",reason="foreign"}', values: "0x500" }
      - { series: 'proa_certificate_expiry_time_seconds{job="proa",instance="a",kind="node"}', values: "2592000x500" }
      - { series: 'proa_client_certificate_expiry_time_seconds{job="proa",instance="a"}', values: "2592000x500" }
      - { series: 'proa_build_info{job="proa",instance="a",version="1",runtime="bun"}', values: "1x500" }
      - { series: 'proa_build_info{job="proa",instance="b",version="1",runtime="deno"}', values: "1x500" }
      - { series: 'proa_disk_available_bytes{job="proa",instance="a"}', values: "900-1x500" }
      - { series: 'proa_disk_size_bytes{job="proa",instance="a"}', values: "1000x500" }
      - { series: 'process_open_fds{job="proa",instance="a"}', values: "30x500" }
      - { series: 'process_max_fds{job="proa",instance="a"}', values: "1024x500" }
      - { series: 'process_start_time_seconds{job="proa",instance="a"}', values: "7x35 8x465" }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[500m])', eval_time: 100m, exp_samples: [] }

  - name: two of three nodes are gone
    interval: 1m
    input_series:
      - { series: 'up{job="proa",instance="a"}', values: "1x10" }
      - { series: 'up{job="proa",instance="b"}', values: "0x10" }
      - { series: 'up{job="proa",instance="c"}', values: "0x10" }
      - { series: 'proa_has_leader{job="proa",instance="a",space="default"}', values: "0x10" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="ProaNoLeader"}', value: 1 }
          - { labels: '{alertname="ProaMajorityDown"}', value: 1 }
          - { labels: '{alertname="ProaNodeDown"}', value: 2 }
    alert_rule_test:
      - eval_time: 5m
        alertname: ProaMajorityDown
        exp_alerts:
          - exp_labels: { severity: critical, job: proa }
            exp_annotations:
              summary: The cluster has no quorum, with 1 of its nodes up
              command: proa cluster status

  - name: one of three nodes is down
    interval: 1m
    input_series:
      - { series: 'up{job="proa",instance="a"}', values: "1x10" }
      - { series: 'up{job="proa",instance="b"}', values: "1x10" }
      - { series: 'up{job="proa",instance="c"}', values: "0x10" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="ProaNodeDown"}', value: 1 }

  - name: Prometheus cannot scrape two nodes of a cluster that has a leader
    interval: 1m
    input_series:
      - { series: 'up{job="proa",instance="a"}', values: "1x10" }
      - { series: 'up{job="proa",instance="b"}', values: "0x10" }
      - { series: 'up{job="proa",instance="c"}', values: "0x10" }
      - { series: 'proa_has_leader{job="proa",instance="a",space="default"}', values: "1x10" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="ProaNodeDown"}', value: 2 }

  - name: two of three pods are deleted, and are no longer targets
    interval: 1m
    input_series:
      - { series: 'up{job="proa",instance="a"}', values: "1x10" }
      - { series: 'up{job="proa",instance="b"}', values: "1 1 stale" }
      - { series: 'up{job="proa",instance="c"}', values: "1 1 stale" }
      - { series: 'proa_voters{job="proa",instance="a",space="default"}', values: "3x10" }
      - { series: 'proa_has_leader{job="proa",instance="a",space="default"}', values: "1 1 0x8" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="ProaNoLeader"}', value: 1 }
          - { labels: '{alertname="ProaMajorityDown"}', value: 1 }

  - name: all pods are deleted
    interval: 1m
    input_series:
      - { series: 'up{job="proa",instance="a"}', values: "1 1 stale" }
      - { series: 'proa_voters{job="proa",instance="a",space="default"}', values: "3 3 stale" }
      - { series: 'proa_has_leader{job="proa",instance="a",space="default"}', values: "1 1 stale" }
      - { series: 'up{job="proa",instance="b"}', values: "1 1 stale" }
      - { series: 'proa_voters{job="proa",instance="b",space="default"}', values: "3 3 stale" }
      - { series: 'proa_has_leader{job="proa",instance="b",space="default"}', values: "1 1 stale" }
      - { series: 'up{job="proa",instance="c"}', values: "1 1 stale" }
      - { series: 'proa_voters{job="proa",instance="c",space="default"}', values: "3 3 stale" }
      - { series: 'proa_has_leader{job="proa",instance="c",space="default"}', values: "1 1 stale" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="ProaMajorityDown"}', value: 1 }

  - name: a cluster shrinks from three nodes to one
    interval: 1m
    input_series:
      - { series: 'up{job="proa",instance="a"}', values: "1x10" }
      - { series: 'up{job="proa",instance="b"}', values: "1 1 stale" }
      - { series: 'up{job="proa",instance="c"}', values: "1 1 stale" }
      - { series: 'proa_voters{job="proa",instance="a",space="default"}', values: "3 2 1x8" }
      - { series: 'proa_has_leader{job="proa",instance="a",space="default"}', values: "1x10" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: writes fail on each leader in turn
    interval: 1m
    input_series:
      - { series: 'proa_proposals_failed_total{job="proa",instance="a",reason="leadership_lost"}', values: "0+0.2x30" }
      - { series: 'proa_proposals_failed_total{job="proa",instance="b",reason="leadership_lost"}', values: "0+0.2x30" }
      - { series: 'proa_proposals_failed_total{job="proa",instance="c",reason="leadership_lost"}', values: "0+0.2x30" }
      - { series: 'proa_leader_changes_total{job="proa",instance="a"}', values: "1+1x30" }
      - { series: 'proa_leader_changes_total{job="proa",instance="b"}', values: "1+1x30" }
      - { series: 'proa_leader_changes_total{job="proa",instance="c"}', values: "1+1x30" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ProaManyLeaderChanges"}', value: 1 }
          - { labels: '{alertname="ProaFailedProposals"}', value: 1 }

  - name: a node that is cut off has not heard of the last backup
    interval: 1m
    input_series:
      - { series: 'proa_backup_age_seconds{job="proa",instance="a"}', values: "60x10" }
      - { series: 'proa_backup_age_seconds{job="proa",instance="b"}', values: "9000x10" }
      - { series: 'proa_backup_interval_seconds{job="proa",instance="a"}', values: "600x10" }
      - { series: 'proa_backup_interval_seconds{job="proa",instance="b"}', values: "600x10" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []

  - name: one of three nodes is gone, as the leader sees it
    interval: 1m
    input_series:
      - { series: 'proa_failures_tolerated{job="proa",instance="a"}', values: "0x10" }
      - { series: 'proa_voters{job="proa",instance="a"}', values: "3x10" }
      - { series: 'proa_peer_active{job="proa",instance="a",peer="2"}', values: "0x10" }
      - { series: 'proa_peer_active{job="proa",instance="a",peer="3"}', values: "1x10" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="ProaOneFailureFromQuorumLoss"}', value: 1 }
          - { labels: '{alertname="ProaPeerUnreachable"}', value: 1 }

  - name: a single node tolerates no failure, which raises no alert
    interval: 1m
    input_series:
      - { series: 'proa_failures_tolerated{job="proa",instance="a"}', values: "0x10" }
      - { series: 'proa_voters{job="proa",instance="a"}', values: "1x10" }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 6m, exp_samples: [] }

  - name: leadership changes again and again, and writes fail
    interval: 1m
    input_series:
      - { series: 'proa_leader_changes_total{job="proa",instance="a"}', values: "1+1x30" }
      - { series: 'proa_proposals_failed_total{job="proa",instance="a",reason="leadership_lost"}', values: "0+2x30" }
      - { series: 'proa_proposals_failed_total{job="proa",instance="a",reason="overloaded"}', values: "0+2x30" }
      - {
          series: 'proa_http_requests_total{job="proa",instance="a",route="/v1/kv",method="PUT",code="200"}',
          values: "0+90x30",
        }
      - {
          series: 'proa_http_requests_total{job="proa",instance="a",route="/v1/kv",method="PUT",code="504"}',
          values: "0+10x30",
        }
      - { series: 'proa_rpc_requests_total{job="proa",instance="a",kind="write",outcome="ok"}', values: "0+90x30" }
      - { series: 'proa_rpc_requests_total{job="proa",instance="a",kind="write",outcome="unknown"}', values: "0+10x30" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ProaManyLeaderChanges"}', value: 1 }
          - { labels: '{alertname="ProaFailedProposals"}', value: 1 }
          - { labels: '{alertname="ProaOverloaded"}', value: 1 }
          - { labels: '{alertname="ProaFailedRequests"}', value: 1 }
          - { labels: '{alertname="ProaFailedRpcRequests"}', value: 1 }

  - name: disk and network are slow
    interval: 1m
    input_series:
      - { series: 'proa_commit_duration_seconds_bucket{job="proa",instance="a",le="0.512"}', values: "0x30" }
      - { series: 'proa_commit_duration_seconds_bucket{job="proa",instance="a",le="1.024"}', values: "0+60x30" }
      - { series: 'proa_commit_duration_seconds_bucket{job="proa",instance="a",le="+Inf"}', values: "0+60x30" }
      - { series: 'proa_fsync_duration_seconds_bucket{job="proa",instance="a",le="0.512"}', values: "0x30" }
      - { series: 'proa_fsync_duration_seconds_bucket{job="proa",instance="a",le="1.024"}', values: "0+60x30" }
      - { series: 'proa_fsync_duration_seconds_bucket{job="proa",instance="a",le="+Inf"}', values: "0+60x30" }
      - { series: 'proa_apply_duration_seconds_bucket{job="proa",instance="a",le="0.256"}', values: "0x30" }
      - { series: 'proa_apply_duration_seconds_bucket{job="proa",instance="a",le="0.512"}', values: "0+60x30" }
      - { series: 'proa_apply_duration_seconds_bucket{job="proa",instance="a",le="+Inf"}', values: "0+60x30" }
      - { series: 'proa_peer_round_trip_seconds{job="proa",instance="a",peer="2"}', values: "0.3x30" }
      - { series: 'proa_peer_lag_entries{job="proa",instance="a",peer="2"}', values: "5000x30" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ProaSlowCommits"}', value: 1 }
          - { labels: '{alertname="ProaSlowFsync"}', value: 1 }
          - { labels: '{alertname="ProaVerySlowFsync"}', value: 1 }
          - { labels: '{alertname="ProaSlowApply"}', value: 1 }
          - { labels: '{alertname="ProaSlowPeer"}', value: 1 }
          - { labels: '{alertname="ProaFollowerLags"}', value: 1 }

  - name: one internal error
    interval: 1m
    input_series:
      - { series: 'proa_internal_errors_total{job="proa",instance="a",scope="request"}', values: "0x20 1x10" }
      - { series: 'proa_internal_errors_total{job="proa",instance="b",scope="request"}', values: "0x30" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ProaInternalErrors"}', value: 1 }

  - name: an alarm, and a space without a leader
    interval: 1m
    input_series:
      - { series: 'proa_alarm{job="proa",instance="a",kind="NOSPACE"}', values: "1x5" }
      - { series: 'proa_alarm{job="proa",instance="a",kind="CORRUPT"}', values: "0x5" }
      - { series: 'proa_spaces_unavailable{job="proa",instance="a"}', values: "2x5" }
      - { series: 'proa_spaces_unavailable{job="proa",instance="b"}', values: "0x5" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="ProaAlarm"}', value: 1 }
          - { labels: '{alertname="ProaSpaceUnavailable"}', value: 1 }
