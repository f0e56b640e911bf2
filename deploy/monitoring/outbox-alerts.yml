# Alerts for outbox relays. Scrape `sluice relay --metrics-port`, or serve the result of `outbox.metrics()`.
groups:
  - name: sluice-outbox
    rules:
      - alert: SluiceOutboxStalled
        expr: max by (job, topic) (sluice_outbox_oldest_age_seconds) > 60
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The oldest outbox message for topic {{ $labels.topic }} is {{ $value | humanizeDuration }} old'

      - alert: SluiceOutboxRejected
        expr: max by (job) (sluice_outbox_failed_messages) > 0
        labels: { severity: warning }
        annotations:
          summary: 'sluice.outbox_failed holds {{ $value }} messages that the cluster rejected'

      - alert: SluiceOutboxWithoutRelay
        expr: max by (job) (max_over_time(sluice_outbox_errors_total[1h])) unless max by (job) (sluice_outbox_errors_total)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: 'No relay of job {{ $labels.job }} is running and can reach its database'
