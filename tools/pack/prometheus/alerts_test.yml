rule_files: [alerts.yml]
evaluation_interval: 1h
tests:
  - name: only unaccepted warnings and lasting faults fire
    interval: 1h
    input_series:
      - {series: 'pxrun_problem{problem="schedule:a",severity="warning",accepted="false"}', values: 1x8}
      - {series: 'pxrun_problem{problem="schedule:b",severity="warning",accepted="true"}', values: 1x8}
      - {series: 'pxrun_problem{problem="schedule:c:paused",severity="info",accepted="false"}', values: 1x8}
      - {series: 'pxrun_problem{problem="time:pve1",severity="warning",accepted="false"}', values: 1x8}
      - {series: 'pxrun_upgrade_ready{cluster="blocked"}', values: 0x8}
      - {series: 'pxrun_upgrade_ready{cluster="briefly"}', values: 1x5 0x2}
      - {series: 'pxrun_status_error{site="full"}', values: 0x8}
      - {series: 'pxrun_site_tick_error{site="full"}', values: 1x8}
      - {series: 'pxrun_status_error{site="typo"}', values: 1x8}
    promql_expr_test:
      - expr: count by (alertname, problem, cluster, site) (ALERTS{alertstate="firing"})
        eval_time: 8h
        exp_samples:
          - {labels: '{alertname="PxrunScheduleNotSucceeding",problem="schedule:a"}', value: 1}
          - {labels: '{alertname="PxrunUpgradeNotReady",cluster="blocked"}', value: 1}
          - {labels: '{alertname="PxrunSiteBroken",site="full"}', value: 1}
          - {labels: '{alertname="PxrunSiteBroken",site="typo"}', value: 1}

  - name: an old success fires, and a new schedule does not
    interval: 1h
    input_series:
      - {series: 'pxrun_schedule_last_success_timestamp_seconds{schedule="old"}', values: 60x900}
      - {series: 'pxrun_schedule_last_success_timestamp_seconds{schedule="new"}', values: 0x900}
      - {series: 'pxrun_schedule_last_success_timestamp_seconds{schedule="good"}', values: 60+3600x900}
    alert_rule_test:
      - {alertname: PxrunNoRecentSuccess, eval_time: 35d}
      - alertname: PxrunNoRecentSuccess
        eval_time: 37d
        exp_alerts:
          - exp_labels: {schedule: old, severity: warning}
            exp_annotations: {summary: Schedule old has not succeeded for 36 days}

  - name: the metrics stop
    interval: 1h
    input_series:
      - {series: pxrun_status_error, values: 0x2}
    alert_rule_test:
      - {alertname: PxrunMetricsMissing, eval_time: 2h}
      - alertname: PxrunMetricsMissing
        eval_time: 4h
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: Prometheus gets no metrics from pxrun}
