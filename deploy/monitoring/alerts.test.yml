# Tests of alerts.yml: `npm run monitoring:check` runs them.
rule_files:
  - alerts.yml
  - outbox-alerts.yml
  - forward-alerts.yml
evaluation_interval: 15s

tests:
  - name: a certificate alerts during the warning period of its process, and after its expiry
    interval: 1m
    input_series:
      - series: 'sluice_certificate_expiry_time_seconds{instance="b1",file="ca.pem",kind="ca"}'
        values: '300+0x6'
      - series: 'sluice_certificate_warning_seconds{instance="b1"}'
        values: '150+0x6'
    alert_rule_test:
      - eval_time: 2m
        alertname: SluiceCertificateExpiring
        exp_alerts: []
      - eval_time: 3m
        alertname: SluiceCertificateExpiring
        exp_alerts:
          - exp_labels: { severity: warning, instance: b1, file: ca.pem, kind: ca }
            exp_annotations:
              summary: 'A certificate in ca.pem on b1 expires in 2m 0s'
      - eval_time: 3m
        alertname: SluiceCertificateExpired
        exp_alerts: []
      - eval_time: 6m
        alertname: SluiceCertificateExpired
        exp_alerts:
          - exp_labels: { severity: critical, instance: b1, file: ca.pem, kind: ca }
            exp_annotations:
              summary: 'A certificate in ca.pem on b1 has expired, so new connections fail'

  - name: a kind of problem alerts once, however many read managers report it
    interval: 1m
    input_series:
      - series: 'sluice_problems{job="sluice",instance="r1",kind="disk_space",severity="error"}'
        values: '0 3+0x6'
      - series: 'sluice_problems{job="sluice",instance="r2",kind="disk_space",severity="error"}'
        values: '0 3+0x6'
      - series: 'sluice_problems{job="sluice",instance="r1",kind="limit_usage",severity="warning"}'
        values: '0 1+0x6'
      - series: 'sluice_problems{job="sluice",instance="r1",kind="limit_usage",severity="error"}'
        values: '0+0x7'
    alert_rule_test:
      - eval_time: 2m
        alertname: SluiceHealthError
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, kind: disk_space }
            exp_annotations:
              summary: 'Errors of kind disk_space: 3. Run "sluice health" for details'
      - eval_time: 2m
        alertname: SluiceHealthWarning
        exp_alerts: []
      - eval_time: 6m
        alertname: SluiceHealthWarning
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice, kind: limit_usage }
            exp_annotations:
              summary: 'Warnings of kind limit_usage: 1. Run "sluice health" for details'

  - name: an unknown or absent verdict alerts
    interval: 1m
    input_series:
      - series: 'sluice_broker_info{job="sluice"}'
        values: '1+0x6'
      - series: 'sluice_health{job="sluice",verdict="healthy"}'
        values: '1+0x6'
      - series: 'sluice_broker_info{job="sluice-unknown"}'
        values: '1+0x6'
      - series: 'sluice_health{job="sluice-unknown",verdict="healthy"}'
        values: '0+0x6'
      - series: 'sluice_health{job="sluice-unknown",verdict="unknown"}'
        values: '1+0x6'
      - series: 'sluice_broker_info{job="sluice-absent"}'
        values: '1+0x6'
    alert_rule_test:
      - eval_time: 5m
        alertname: SluiceHealthUnknown
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice-unknown }
            exp_annotations:
              summary: 'No read manager can determine the health of the cluster'
          - exp_labels: { severity: warning, job: sluice-absent }
            exp_annotations:
              summary: 'No read manager can determine the health of the cluster'

  - name: an unreachable process
    interval: 1m
    input_series:
      - series: 'up{job="sluice",instance="b1:7001"}'
        values: '1 0 0 0'
      - series: 'up{job="other",instance="x:1"}'
        values: '0 0 0 0'
    alert_rule_test:
      - eval_time: 90s
        alertname: SluiceProcessDown
        exp_alerts: []
      - eval_time: 2m
        alertname: SluiceProcessDown
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, instance: 'b1:7001' }
            exp_annotations:
              summary: 'b1:7001 is unreachable'

  - name: a broker that is marked as dead
    interval: 1m
    input_series:
      - series: 'sluice_brokers{job="sluice",instance="b1:7001",component="broker",status="dead"}'
        values: '0 1'
      - series: 'sluice_brokers{job="sluice",instance="b1:7001",component="broker",status="alive"}'
        values: '3 2'
    alert_rule_test:
      - eval_time: 0m
        alertname: SluiceBrokerDead
        exp_alerts: []
      - eval_time: 1m
        alertname: SluiceBrokerDead
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice }
            exp_annotations:
              summary: '1 brokers are dead, and their replicas will be rebuilt on other brokers'

  - name: leaderless partitions alert, and a leadership transfer does not
    interval: 1m
    input_series:
      - series: 'sluice_cluster_partitions{job="sluice",instance="b1:7001",component="broker"}'
        values: '5x10'
      - series: 'sluice_partitions{job="sluice",instance="b1:7001",component="broker",role="leader"}'
        values: '3 2 3 3 1 1 1'
      - series: 'sluice_partitions{job="sluice",instance="b2:7001",component="broker",role="leader"}'
        values: '2x10'
    alert_rule_test:
      - eval_time: 90s
        alertname: SluicePartitionWithoutLeader
        exp_alerts: []
      - eval_time: 3m
        alertname: SluicePartitionWithoutLeader
        exp_alerts: []
      - eval_time: 6m
        alertname: SluicePartitionWithoutLeader
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice }
            exp_annotations:
              summary: '2 partitions have no leader, so produce and consume requests to them fail'

  - name: an overdue election alerts although its cause changes
    interval: 1m
    input_series:
      - series: 'sluice_leaderless_raft_groups{job="sluice",instance="b1:7001",component="broker",cause="slow_disk"}'
        values: '0 3 0'
      - series: 'sluice_leaderless_raft_groups{job="sluice",instance="b1:7001",component="broker",cause="late_votes"}'
        values: '0 0 3'
    alert_rule_test:
      - eval_time: 1m
        alertname: SluiceElectionOverdue
        exp_alerts: []
      - eval_time: 2m
        alertname: SluiceElectionOverdue
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, instance: 'b1:7001' }
            exp_annotations:
              summary: 'b1:7001 knows no leader of 3 Raft groups. Run "sluice doctor" for the cause'

  - name: an unreachable replica
    interval: 1m
    input_series:
      - series: 'sluice_under_replicated_partitions{job="sluice",instance="b1:7001",component="broker"}'
        values: '0 4x10'
    alert_rule_test:
      - eval_time: 5m
        alertname: SluiceUnderReplicated
        exp_alerts: []
      - eval_time: 6m
        alertname: SluiceUnderReplicated
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice }
            exp_annotations:
              summary: '4 partitions have a replica that is unreachable or needs a snapshot'

  - name: a lagging replica
    interval: 1m
    input_series:
      - series: 'sluice_replication_lag_entries{job="sluice",instance="b1:7001",component="broker",follower="2"}'
        values: '20000x10'
      - series: 'sluice_replication_lag_entries{job="sluice",instance="b1:7001",component="broker",follower="3"}'
        values: '50x10'
    alert_rule_test:
      - eval_time: 4m
        alertname: SluiceReplicaBehind
        exp_alerts: []
      - eval_time: 5m
        alertname: SluiceReplicaBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice, follower: '2' }
            exp_annotations:
              summary: 'Broker 2 is lagging by 20000 log entries'

  - name: a broker that was rolled back
    interval: 1m
    input_series:
      - series: 'sluice_log_rollbacks_total{job="sluice",instance="b1:7001"}'
        values: '0 0 1x8'
      - series: 'sluice_log_recovering{job="sluice",instance="b1:7001"}'
        values: '0 0 1x8'
    alert_rule_test:
      - eval_time: 3m
        alertname: SluiceBrokerRolledBack
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice, instance: 'b1:7001' }
            exp_annotations:
              summary: 'The data of b1:7001 was rolled back'
      - eval_time: 3m
        alertname: SluiceBrokerRecovering
        exp_alerts: []
      - eval_time: 8m
        alertname: SluiceBrokerRecovering
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, instance: 'b1:7001' }
            exp_annotations:
              summary: 'b1:7001 has not recovered from a data loss, and does not vote'

  - name: replicas that differ
    interval: 1m
    input_series:
      - series: 'sluice_replica_differences_total{job="sluice",instance="b1:7001",component="broker"}'
        values: '0 0 1 1'
    alert_rule_test:
      - eval_time: 1m
        alertname: SluiceReplicasDiffer
        exp_alerts: []
      - eval_time: 3m
        alertname: SluiceReplicasDiffer
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice }
            exp_annotations:
              summary: 'Replicas of a partition stored different messages'

  - name: damage that remains, and damage that was repaired before the first scrape
    interval: 1m
    input_series:
      - series: 'sluice_storage_damaged{job="sluice",instance="b1:7001"}'
        values: '0 0 1x70'
      - series: 'sluice_storage_repairs_total{job="sluice",instance="b2:7001"}'
        values: '_ _ 1x70'
    alert_rule_test:
      - eval_time: 1m
        alertname: SluiceStorageDamaged
        exp_alerts: []
      - eval_time: 3m
        alertname: SluiceStorageDamaged
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, instance: 'b1:7001' }
            exp_annotations:
              summary: 'The database of b1:7001 is or was damaged'
          - exp_labels: { severity: critical, job: sluice, instance: 'b2:7001' }
            exp_annotations:
              summary: 'The database of b2:7001 is or was damaged'
      - eval_time: 70m
        alertname: SluiceStorageDamaged
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, instance: 'b1:7001' }
            exp_annotations:
              summary: 'The database of b1:7001 is or was damaged'

  - name: a database that is down
    interval: 1m
    input_series:
      - series: 'sluice_database_up{job="sluice",instance="b1:7001",component="broker"}'
        values: '1 0 0 0'
    alert_rule_test:
      - eval_time: 1m
        alertname: SluiceDatabaseDown
        exp_alerts: []
      - eval_time: 2m
        alertname: SluiceDatabaseDown
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, instance: 'b1:7001', component: broker }
            exp_annotations:
              summary: 'The database of b1:7001 is unreachable or rejects writes'

  - name: a stalled flush alerts within a minute, and a short one does not
    interval: 15s
    input_series:
      - series: 'sluice_database_flush_stalled_seconds{job="sluice",instance="b1:7001",component="broker"}'
        values: '0 15 30 45 60'
      - series: 'sluice_database_flush_stalled_seconds{job="sluice",instance="b2:7001",component="broker"}'
        values: '0 0 0 0 15'
    alert_rule_test:
      - eval_time: 1m
        alertname: SluiceFlushStalled
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, instance: 'b1:7001', component: broker }
            exp_annotations:
              summary: 'b1:7001 has been unable to write to its database for 1m 0s'

  - name: a slow disk alerts, and a brief episode or another impairment does not
    interval: 30s
    input_series:
      - series: 'sluice_broker_impaired{job="sluice",instance="b1:7001",component="broker",cause="disk"}'
        values: '0 1 1 1 1'
      - series: 'sluice_broker_impaired{job="sluice",instance="b2:7001",component="broker",cause="database"}'
        values: '0 0 0 0 1'
      - series: 'sluice_broker_impaired{job="sluice",instance="b3:7001",component="broker",cause="clock"}'
        values: '1 1 1 1 1'
    alert_rule_test:
      - eval_time: 2m
        alertname: SluiceStorageSlow
        exp_alerts:
          - exp_labels:
              { severity: warning, job: sluice, instance: 'b1:7001', component: broker, cause: disk }
            exp_annotations:
              summary: 'b1:7001 avoids leading, because its disk is slow'

  - name: a large backlog of unflushed messages
    interval: 1m
    input_series:
      - series: 'sluice_database_pending_bytes{job="sluice",instance="b1:7001",component="broker"}'
        values: '10 60 60 60'
      - series: 'sluice_database_pending_limit_bytes{job="sluice",instance="b1:7001",component="broker"}'
        values: '100x5'
    alert_rule_test:
      - eval_time: 1m
        alertname: SluiceDatabaseBehind
        exp_alerts: []
      - eval_time: 2m
        alertname: SluiceDatabaseBehind
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice, instance: 'b1:7001', component: broker }
            exp_annotations:
              summary: 'The backlog of unflushed messages on b1:7001 is at 60% of its limit'

  - name: a nearly full disk
    interval: 1m
    input_series:
      - series: 'sluice_disk_free_bytes{job="sluice",instance="b1:7001",component="broker"}'
        values: '20 5x10'
      - series: 'sluice_disk_size_bytes{job="sluice",instance="b1:7001",component="broker"}'
        values: '100x11'
    alert_rule_test:
      - eval_time: 5m
        alertname: SluiceDiskNearlyFull
        exp_alerts: []
      - eval_time: 6m
        alertname: SluiceDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice, instance: 'b1:7001', component: broker }
            exp_annotations:
              summary: '5% of the disk of b1:7001 is free'

  - name: a broker that rejects messages because its disk is full
    interval: 1m
    input_series:
      - series: 'sluice_publishing_refused{job="sluice",instance="b1:7001",component="broker",reason="disk"}'
        values: '0 1'
      - series: 'sluice_publishing_refused{job="sluice",instance="b1:7001",component="broker",reason="database"}'
        values: '0 0'
    alert_rule_test:
      - eval_time: 0m
        alertname: SluicePublishingRefused
        exp_alerts: []
      - eval_time: 1m
        alertname: SluicePublishingRefused
        exp_alerts:
          - exp_labels:
              { severity: critical, job: sluice, instance: 'b1:7001', component: broker, reason: disk }
            exp_annotations:
              summary: 'b1:7001 is rejecting new messages (reason: disk)'

  - name: server errors on produce requests alert, and client errors do not
    interval: 1m
    input_series:
      - series: 'sluice_request_duration_seconds_count{job="sluice",instance="lb:8080",component="load-balancer",operation="produce",outcome="success"}'
        values: '0+90x20'
      - series: 'sluice_request_duration_seconds_count{job="sluice",instance="lb:8080",component="load-balancer",operation="produce",outcome="refused"}'
        values: '0+5x20'
      - series: 'sluice_request_duration_seconds_count{job="sluice",instance="lb:8080",component="load-balancer",operation="produce",outcome="failed"}'
        values: '0x5 5+5x14'
    alert_rule_test:
      - eval_time: 5m
        alertname: SluicePublishingFails
        exp_alerts: []
      - eval_time: 12m
        alertname: SluicePublishingFails
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice }
            exp_annotations:
              summary: '5% of produce requests are failing'

  - name: growing consumer lag across two brokers alerts, and constant lag does not
    interval: 1m
    input_series:
      - series: 'sluice_consumer_lag_messages{job="sluice",component="broker",instance="b1:7001",topic="orders",consumer="7",group="billing"}'
        values: '1000+50x40'
      - series: 'sluice_consumer_lag_messages{job="sluice",component="broker",instance="b2:7001",topic="orders",consumer="7",group="billing"}'
        values: '1000+50x40'
      - series: 'sluice_consumer_lag_messages{job="sluice",component="broker",instance="b1:7001",topic="orders",consumer="8"}'
        values: '5000x40'
    alert_rule_test:
      - eval_time: 20m
        alertname: SluiceConsumerLagGrows
        exp_alerts: []
      - eval_time: 30m
        alertname: SluiceConsumerLagGrows
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice, topic: orders, consumer: '7', group: billing }
            exp_annotations:
              summary: 'Consumer 7 of topic orders has a growing lag of 5000 messages'

  - name: new dead letters
    interval: 1m
    input_series:
      - series: 'sluice_dead_letters_total{job="sluice",instance="r1:7201",component="read-manager"}'
        values: '3 3 4 4x20'
    alert_rule_test:
      - eval_time: 1m
        alertname: SluiceDeadLetters
        exp_alerts: []
      - eval_time: 3m
        alertname: SluiceDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice }
            exp_annotations:
              summary: 'Messages failed and were moved to a dead-letter topic'
      - eval_time: 15m
        alertname: SluiceDeadLetters
        exp_alerts: []

  - name: a failure among expired jobs
    interval: 1m
    input_series:
      - series: 'sluice_dead_letters_total{job="sluice",instance="r1:7201",component="read-manager"}'
        values: '3+100x11 1204+100x5'
      - series: 'sluice_expired_jobs_total{job="sluice",instance="r1:7201",component="read-manager"}'
        values: '0+100x17'
    alert_rule_test:
      - eval_time: 3m
        alertname: SluiceDeadLetters
        exp_alerts: []
      - eval_time: 11m
        alertname: SluiceDeadLetters
        exp_alerts: []
      - eval_time: 13m
        alertname: SluiceDeadLetters
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice }
            exp_annotations:
              summary: 'Messages failed and were moved to a dead-letter topic'

  - name: clock skew relative to NTP and to Prometheus
    interval: 1m
    input_series:
      - series: 'sluice_clock_offset_seconds{job="sluice",instance="b1:7001",component="broker"}'
        values: '-2x10'
      - series: 'sluice_clock_time_seconds{job="sluice",instance="b2:7001",component="broker"}'
        values: '3+60x10'
      - series: 'sluice_clock_time_seconds{job="sluice",instance="b3:7001",component="broker"}'
        values: '0.2+60x10'
    alert_rule_test:
      - eval_time: 4m
        alertname: SluiceClockSkew
        exp_alerts: []
      - eval_time: 5m
        alertname: SluiceClockSkew
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice, instance: 'b1:7001', component: broker }
            exp_annotations:
              summary: 'The clock of b1:7001 is off by 2s'
          - exp_labels: { severity: warning, job: sluice, instance: 'b2:7001', component: broker }
            exp_annotations:
              summary: 'The clock of b2:7001 is off by 3s'

  - name: a broken link
    interval: 1m
    input_series:
      - series: 'sluice_broker_link_broken{job="sluice",instance="b1:7001",peer="2"}'
        values: '1x5'
      - series: 'sluice_broker_link_broken{job="sluice",instance="b1:7001",peer="3"}'
        values: '0x5'
    alert_rule_test:
      - eval_time: 1m
        alertname: SluiceLinkBroken
        exp_alerts:
          - exp_labels: { severity: critical, job: sluice, instance: 'b1:7001', peer: '2' }
            exp_annotations:
              summary: 'The network link between b1:7001 and broker 2 is broken'

  - name: late scheduled messages
    interval: 1m
    input_series:
      - series: 'sluice_scheduled_lateness_seconds{job="sluice",instance="b1:7001",topic="reminders"}'
        values: '0 30 90'
      - series: 'sluice_scheduled_lateness_seconds{job="sluice",instance="b1:7001",topic="reports"}'
        values: '0 30 0'
    alert_rule_test:
      - eval_time: 2m
        alertname: SluiceScheduledMessagesLate
        exp_alerts:
          - exp_labels: { severity: warning, job: sluice, topic: reminders }
            exp_annotations:
              summary: 'Scheduled messages of topic reminders are 1m 30s late'

  - name: an outbox that stalls, has rejected messages, and then loses its relay
    interval: 1m
    input_series:
      - series: 'sluice_outbox_oldest_age_seconds{job="shop",instance="r1",topic="orders"}'
        values: '0 70 130 stale'
      - series: 'sluice_outbox_failed_messages{job="shop",instance="r1"}'
        values: '0 0 2 stale'
      - series: 'sluice_outbox_errors_total{job="shop",instance="r1"}'
        values: '0 0 2 stale'
    alert_rule_test:
      - eval_time: 2m
        alertname: SluiceOutboxStalled
        exp_alerts:
          - exp_labels: { severity: critical, job: shop, topic: orders }
            exp_annotations:
              summary: 'The oldest outbox message for topic orders is 2m 10s old'
      - eval_time: 2m
        alertname: SluiceOutboxRejected
        exp_alerts:
          - exp_labels: { severity: warning, job: shop }
            exp_annotations:
              summary: 'sluice.outbox_failed holds 2 messages that the cluster rejected'
      - eval_time: 2m
        alertname: SluiceOutboxWithoutRelay
        exp_alerts: []
      - eval_time: 5m
        alertname: SluiceOutboxWithoutRelay
        exp_alerts:
          - exp_labels: { severity: critical, job: shop }
            exp_annotations:
              summary: 'No relay of job shop is running and can reach its database'

  - name: an endpoint alerts while it stays down, but not after a short outage or without requests
    interval: 1m
    input_series:
      - series: 'sluice_forward_endpoint_down{job="shop",instance="f1",topic="orders",group="billing"}'
        values: '0 1x30'
      - series: 'sluice_forward_requests_total{job="shop",instance="f1",topic="orders",group="billing",outcome="failed"}'
        values: '0+2x8 16x22'
      - series: 'sluice_forward_endpoint_down{job="shop",instance="f2",topic="orders",group="search"}'
        values: '0 1 1 1 0x27'
      - series: 'sluice_forward_requests_total{job="shop",instance="f2",topic="orders",group="search",outcome="delivered"}'
        values: '0+60x31'
    alert_rule_test:
      - eval_time: 3m
        alertname: SluiceEndpointDown
        exp_alerts: []
      - eval_time: 7m
        alertname: SluiceEndpointDown
        exp_alerts:
          - exp_labels: { severity: critical, job: shop, topic: orders, group: billing }
            exp_annotations:
              summary: 'The endpoint of group billing accepts no messages of topic orders'
      - eval_time: 30m
        alertname: SluiceEndpointDown
        exp_alerts: []
