# Alert rules for the metrics of "pxrun serve" and "pxrun status --prometheus".
groups:
  - name: pxrun
    rules:
      - alert: PxrunScheduleNotSucceeding
        expr: pxrun_problem{problem=~"schedule:.+", severity="warning", accepted="false"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Two due runs in a row did not succeed: {{ $labels.problem }}"

      # This rule also fires during a freeze. 36 days allow for a monthly schedule.
      - alert: PxrunNoRecentSuccess
        expr: time() - (pxrun_schedule_last_success_timestamp_seconds > 0) > 36 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Schedule {{ $labels.schedule }} has not succeeded for 36 days"

      - alert: PxrunUpgradeNotReady
        expr: pxrun_upgrade_ready == 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The next upgrade of {{ $labels.cluster }} could not run"

      - alert: PxrunSiteBroken
        expr: pxrun_status_error == 1 or pxrun_site_tick_error == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "pxrun cannot read the site or start its schedules"

      - alert: PxrunMetricsMissing
        expr: absent(pxrun_status_error) and absent(pxrun_site_tick_error)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus gets no metrics from pxrun"
