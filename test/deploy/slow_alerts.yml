# Alerts that take hours to fire, in longer steps than those of alerts.yml: promtool evaluates every rule at each.
rule_files: [../../deploy/prometheus/proa_rules.yml]
evaluation_interval: 10m

tests:
  - name: a node restarts, another has a key or version of its own
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="proa",instance="a"}', values: "1+60x400" }
      - { series: 'proa_transport_frames_refused_total{job="proa",instance="a",reason="foreign"}', values: "0+60x400" }
      - { series: 'proa_build_info{job="proa",instance="a",version="1",runtime="bun"}', values: "1x400" }
      - { series: 'proa_build_info{job="proa",instance="b",version="2",runtime="bun"}', values: "1x400" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 400m
        exp_samples:
          - { labels: '{alertname="ProaRestarts"}', value: 1 }
          - { labels: '{alertname="ProaForeignFrames"}', value: 1 }
          - { labels: '{alertname="ProaVersionsDiffer"}', value: 1 }

  - name: backups stop
    interval: 1m
    input_series:
      - { series: 'proa_backup_age_seconds{job="proa",instance="a"}', values: "0+60x60" }
      - { series: 'proa_backup_interval_seconds{job="proa",instance="a"}', values: "600x60" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="ProaBackupOverdue"}', value: 1 }

  - name: disk, file descriptors and certificates run out
    interval: 1m
    input_series:
      - { series: 'proa_certificate_expiry_time_seconds{job="proa",instance="a",kind="node"}', values: "864000x420" }
      - { series: 'proa_disk_available_bytes{job="proa",instance="a"}', values: "500-1x420" }
      - { series: 'proa_disk_size_bytes{job="proa",instance="a"}', values: "1000x420" }
      - { series: 'process_open_fds{job="proa",instance="a"}', values: "900x420" }
      - { series: 'process_max_fds{job="proa",instance="a"}', values: "1024x420" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 420m
        exp_samples:
          - { labels: '{alertname="ProaCertificateExpires"}', value: 1 }
          - { labels: '{alertname="ProaDiskAlmostFull"}', value: 1 }
          - { labels: '{alertname="ProaDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="ProaFileDescriptors"}', value: 1 }

  - name: a client certificate raises one alert for its cluster, before and after its expiry
    interval: 1m
    input_series:
      - { series: 'proa_client_certificate_expiry_time_seconds{job="proa",instance="a"}', values: "1800x60" }
      - { series: 'proa_client_certificate_expiry_time_seconds{job="proa",instance="b"}', values: "1800x60" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - { labels: '{alertname="ProaClientCertificateExpires"}', value: 1 }
    alert_rule_test:
      - alertname: ProaClientCertificateExpires
        eval_time: 20m
        exp_alerts:
          - exp_labels: { job: proa, severity: warning }
            exp_annotations:
              summary: A client certificate without a successor expires in 10m 0s
              command: proa doctor
      - alertname: ProaClientCertificateExpires
        eval_time: 60m
        exp_alerts:
          - exp_labels: { job: proa, severity: warning }
            exp_annotations:
              summary: A client certificate without a successor has expired
              command: proa doctor
