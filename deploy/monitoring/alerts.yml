# Prometheus alert rules for Sluice. docs/operating/monitoring.md says how to respond to each alert.
groups:
  - name: sluice
    rules:
      - alert: SluiceHealthError
        expr: max by (job, kind) (sluice_problems{severity="error"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Errors of kind {{ $labels.kind }}: {{ $value }}. Run "sluice health" for details'

      - alert: SluiceHealthWarning
        expr: max by (job, kind) (sluice_problems{severity="warning"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Warnings of kind {{ $labels.kind }}: {{ $value }}. Run "sluice health" for details'

      - alert: SluiceHealthUnknown
        expr: count by (job) (sluice_broker_info) unless on (job) sluice_health{verdict!="unknown"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'No read manager can determine the health of the cluster'

      # The following rules use each process's own metrics, so they also work while no read manager runs.
      - alert: SluiceProcessDown
        expr: up{job=~"sluice.*"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is unreachable'

      - alert: SluiceBrokerDead
        expr: max by (job) (sluice_brokers{status="dead"}) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} brokers are dead, and their replicas will be rebuilt on other brokers'

      - alert: SluicePartitionWithoutLeader
        expr: max by (job) (sluice_cluster_partitions) - sum by (job) (sluice_partitions{role="leader"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value }} partitions have no leader, so produce and consume requests to them fail'

      - alert: SluiceElectionOverdue
        expr: sum by (job, instance) (sluice_leaderless_raft_groups) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} knows no leader of {{ $value }} Raft groups. Run "sluice doctor" for the cause'

      - alert: SluiceUnderReplicated
        expr: sum by (job) (sluice_under_replicated_partitions) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} partitions have a replica that is unreachable or needs a snapshot'

      - alert: SluiceLinkBroken
        expr: sluice_broker_link_broken == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The network link between {{ $labels.instance }} and broker {{ $labels.peer }} is broken'

      - alert: SluiceReplicaBehind
        expr: sum by (job, follower) (sluice_replication_lag_entries) > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Broker {{ $labels.follower }} is lagging by {{ $value }} log entries'

      - alert: SluiceBrokerRolledBack
        expr: increase(sluice_log_rollbacks_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: 'The data of {{ $labels.instance }} was rolled back'

      - alert: SluiceBrokerRecovering
        expr: sluice_log_recovering == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has not recovered from a data loss, and does not vote'

      - alert: SluiceReplicasDiffer
        expr: sum by (job) (increase(sluice_replica_differences_total[1h])) > 0
        labels: { severity: critical }
        annotations:
          summary: 'Replicas of a partition stored different messages'

      - alert: SluiceStorageDamaged
        expr: sluice_storage_damaged > 0 or increase(sluice_storage_repairs_total[1h]) > 0 or (sluice_storage_repairs_total > 0 unless sluice_storage_repairs_total offset 1h)
        labels: { severity: critical }
        annotations:
          summary: 'The database of {{ $labels.instance }} is or was damaged'

      - alert: SluiceDatabaseDown
        expr: sluice_database_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The database of {{ $labels.instance }} is unreachable or rejects writes'

      - alert: SluiceFlushStalled
        expr: sluice_database_flush_stalled_seconds > 20
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has been unable to write to its database for {{ $value | humanizeDuration }}'

      - alert: SluiceStorageSlow
        expr: sluice_broker_impaired{cause=~"disk|database"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} avoids leading, because its {{ $labels.cause }} is slow'

      - alert: SluiceDatabaseBehind
        expr: sluice_database_pending_bytes / sluice_database_pending_limit_bytes > 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'The backlog of unflushed messages on {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its limit'

      - alert: SluiceDiskNearlyFull
        expr: sluice_disk_free_bytes / sluice_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} is free'

      - alert: SluicePublishingRefused
        expr: sluice_publishing_refused == 1
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is rejecting new messages (reason: {{ $labels.reason }})'

      - alert: SluicePublishingFails
        expr: |
          sum by (job) (rate(sluice_request_duration_seconds_count{component="load-balancer",operation="produce",outcome="failed"}[5m]))
            / sum by (job) (rate(sluice_request_duration_seconds_count{component="load-balancer",operation="produce"}[5m])) > 0.01
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanizePercentage }} of produce requests are failing'

      - alert: SluiceConsumerLagGrows
        expr: |
          sum by (job, topic, consumer, group) (sluice_consumer_lag_messages) > 1000
            and sum by (job, topic, consumer, group) (sluice_consumer_lag_messages)
              > sum by (job, topic, consumer, group) (sluice_consumer_lag_messages offset 10m)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: 'Consumer {{ $labels.consumer }} of topic {{ $labels.topic }} has a growing lag of {{ $value }} messages'

      - alert: SluiceDeadLetters
        # Expired jobs are routine. Older read managers do not count them.
        expr: |
          sum by (job) (
            increase((sluice_dead_letters_total - sluice_expired_jobs_total or sluice_dead_letters_total)[10m:30s])
          ) > 0
        labels: { severity: warning }
        annotations:
          summary: 'Messages failed and were moved to a dead-letter topic'

      - alert: SluiceCertificateExpiring
        expr: |
          (sluice_certificate_expiry_time_seconds - time() > 0)
            < ignoring (file, kind) group_left sluice_certificate_warning_seconds
        labels: { severity: warning }
        annotations:
          summary: 'A certificate in {{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'

      - alert: SluiceCertificateExpired
        expr: sluice_certificate_expiry_time_seconds <= time()
        labels: { severity: critical }
        annotations:
          summary: 'A certificate in {{ $labels.file }} on {{ $labels.instance }} has expired, so new connections fail'

      - alert: SluiceClockSkew
        expr: |
          abs(sluice_clock_offset_seconds) > 0.5
            or abs(sluice_clock_time_seconds - timestamp(sluice_clock_time_seconds)) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} is off by {{ $value | humanizeDuration }}'

      - alert: SluiceScheduledMessagesLate
        expr: max by (job, topic) (sluice_scheduled_lateness_seconds) > 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Scheduled messages of topic {{ $labels.topic }} are {{ $value | humanizeDuration }} late'
