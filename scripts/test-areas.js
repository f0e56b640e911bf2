/**
 * The test files that are too slow for `npm test`, by area. `.ci/run <area>` runs one area, and lists the programs that it
 * needs. A file belongs to one area.
 */
const DRIVERS = 'drivers|inbox|outbox|outbox-errors|outbox-relay|pgbouncer'

export const AREAS = {
  api: [
    `e2e/test/api/!(${DRIVERS}|real-input).test.ts`,
    'e2e/test/simulated/api/{bulk-errors,bulk-jobs,bulk-promotion,discarded-jobs,group-cancellation,group-replacement,group-takeover,late-unique-jobs,many-discards,queue}.test.ts',
    'apps/cli/test/client-{connection,library,scheduling,tokens}.test.ts',
    'libs/access/test/token-keys.test.ts',
    'libs/broker/test/*/{fair-order,job-model}.test.ts',
    'libs/load-balancer/test/{connection-fallback,faults,forwarding}.test.ts',
    'libs/read-manager/test/consume.test.ts',
    'libs/write-manager/test/unique-jobs.test.ts',
  ],
  browser: ['test/**/*.browser.ts'],
  drivers: [`e2e/test/api/@(${DRIVERS}).test.ts`, 'e2e/test/faults/bank.test.ts'],
  examples: [
    'apps/log-server/test/{http,simulation}.test.ts',
    'examples/chat/test/{chat-client,failover,tcp,terminal}.test.ts',
    'examples/crm/test/crm-queue.test.ts',
    'examples/logging/test/{nodes,proof}.test.ts',
    'examples/shop/test/shop.test.ts',
  ],
  faults: [
    'e2e/test/faults/!(bank).test.ts',
    'e2e/test/simulated/faults/{broken-link,doubted-jump,forced-recovery,kill-leader,many-job-calls,shared-clock-error,slow-storage,workers}.test.ts',
    'e2e/test/simulated/world/replay.test.ts',
    'libs/broker/test/*/{aborted-ranges-limit,damaged-pages,database-crash,incomplete-state,large-partition-state,partition,partition-catch-up}.test.ts',
    'libs/persistence/test/row-proofs.test.ts',
  ],
  kafka: ['e2e/test/kafka/*.test.ts', 'e2e/test/simulated/kafka/{groups,transaction-failover}.test.ts'],
  operating: [
    'e2e/test/operating/*.test.ts',
    'e2e/test/simulated/operating/abandoned-join.test.ts',
    'apps/cli/test/run-cluster.test.ts',
    'loadtest/test/bench/bench.test.ts',
    'loadtest/test/stalls/{probe,sample}.test.ts',
  ],
  packaging: ['e2e/test/packaging/*.test.ts', 'apps/cli/test/test-broker.test.ts'],
  python: ['e2e/test/python/*.test.ts'],
  raft: [
    'libs/raft/test/{admin/admin-tcp,example-atm,node/tcp,packed,readme,testing/sim,transport/abuse}.test.ts',
    'libs/raft/test/snapshot/{crash,exchange,store}.test.ts',
    'libs/raft/test/wal/{bulk,copy-forward,crash,damage,damage-records,decode,incarnation,model,reserve}.test.ts',
  ],
  storage: [
    'libs/broker/test/repair/{maintenance,silent-damage}.test.ts',
    'libs/broker/test/retention/{batch-joining,topic-compaction}.test.ts',
    'libs/persistence/test/{contract/compacted-batches,contract/differential,slice-cleanup,slice-compression}.test.ts',
    'libs/postgres/test/{postgres-server,sql-reader,template,upgrade}.test.ts',
  ],
  upgrade: ['e2e/test/upgrade/*.test.ts'],
}

/**
 * The files of the areas that the gate runs: about one for each boundary and kind of fault. `.ci/run rest` runs every file
 * that is not listed here. The gate must take less than 30 minutes on two cores.
 */
export const GATE = [
  // The HTTP API, the client library and the CLI
  'e2e/test/api/access-control.test.ts',
  'e2e/test/api/bad-input.test.ts',
  'e2e/test/api/client.test.ts',
  'e2e/test/api/client-expiry.test.ts',
  'e2e/test/api/deregistration.test.ts',
  'e2e/test/api/http-clients.test.ts',
  'e2e/test/api/job-receipts.test.ts',
  'e2e/test/api/requests.test.ts',
  'e2e/test/api/topic-partitions.test.ts',
  'apps/cli/test/client-library.test.ts',
  'libs/access/test/token-keys.test.ts',
  'libs/broker/test/jobs/job-model.test.ts',
  'libs/load-balancer/test/connection-fallback.test.ts',
  'libs/load-balancer/test/faults.test.ts',
  'libs/load-balancer/test/forwarding.test.ts',
  'libs/read-manager/test/consume.test.ts',
  'libs/write-manager/test/unique-jobs.test.ts',
  // Other clients
  'e2e/test/kafka/clients.test.ts',
  'e2e/test/python/client.test.ts',
  // Faults
  'e2e/test/faults/crash.test.ts',
  'e2e/test/faults/forced-recovery.test.ts',
  'e2e/test/faults/full-disk.test.ts',
  'e2e/test/faults/lost-database.test.ts',
  // Raft over TCP, and the in-memory stores on which the simulations rely
  'libs/raft/test/node/tcp.test.ts',
  'libs/persistence/test/contract/differential.test.ts',
  // Operating and installing
  'e2e/test/operating/online-backup.test.ts',
  'e2e/test/operating/tls.test.ts',
  'e2e/test/packaging/documented-examples.test.ts',
  // A rolling upgrade from the previous release, and the public surface of every release
  'e2e/test/upgrade/mixed-versions.test.ts',
  'e2e/test/upgrade/released-surface.test.ts',
  // The types and descriptions of the previous release, and the notes of the next
  'e2e/test/upgrade/release-notes.test.ts',
  'e2e/test/upgrade/released-descriptions.test.ts',
  'e2e/test/upgrade/released-types.test.ts',
]

/**
 * The files that need no cluster, but take over six seconds. `.ci/run quick` and the gate run them after `npm test`, which
 * must take less than four minutes in a fresh clone on two cores.
 */
export const MEDIUM = [
  'apps/cli/test/database-server.test.ts',
  'apps/cli/test/install.test.ts',
  'apps/cli/test/online-backup.test.ts',
  'apps/cli/test/recovery-plan.test.ts',
  'apps/cli/test/restored-cluster.test.ts',
  'e2e/test/chaos/parts.test.ts',
  'e2e/test/ci/selection.test.ts',
  'examples/chat/test/replica.test.ts',
  'libs/broker-client/test/cluster-client.test.ts',
  'libs/broker/test/backup/backup.test.ts',
  'libs/broker/test/copying/partition-snapshot.test.ts',
  'libs/broker/test/delivery/aborted-messages.test.ts',
  'libs/broker/test/delivery/message-leases.test.ts',
  'libs/broker/test/delivery/subscriptions.test.ts',
  'libs/broker/test/jobs/failure-marks.test.ts',
  'libs/broker/test/jobs/finish-ranking.test.ts',
  'libs/broker/test/jobs/follower-backpressure.test.ts',
  'libs/broker/test/jobs/job-scan.test.ts',
  'libs/broker/test/jobs/partition-jobs.test.ts',
  'libs/broker/test/jobs/rejected-jobs.test.ts',
  'libs/broker/test/jobs/stored-outcomes.test.ts',
  'libs/broker/test/replica/transactions.test.ts',
  'libs/broker/test/retention/acked-retention.test.ts',
  'libs/broker/test/retention/transactions.test.ts',
  'libs/broker/test/rpc/sql-calls.test.ts',
  'libs/broker/test/scheduling/scheduler.test.ts',
  'libs/client/test/busy-address.test.ts',
  'libs/client/test/delivery.test.ts',
  'libs/client/test/handler-outcomes.test.ts',
  'libs/client/test/prefetch.test.ts',
  'libs/client/test/publish.test.ts',
  'libs/kafka-groups/test/consumer/model.test.ts',
  'libs/kafka-groups/test/group-table.test.ts',
  'libs/kafka-groups/test/pending-offsets.test.ts',
  'libs/kafka-groups/test/simulation.test.ts',
  'libs/kafka-groups/test/transactions/model.test.ts',
  'libs/kafka-protocol/test/platformatic.test.ts',
  'libs/load-balancer/test/bodies.test.ts',
  'libs/load-balancer/test/connection.test.ts',
  'libs/load-balancer/test/streams.test.ts',
  'libs/metadata/test/large-json.test.ts',
  'libs/metadata/test/packed-rows.test.ts',
  'libs/metadata/test/racks.test.ts',
  'libs/partition/test/compaction.test.ts',
  'libs/partition/test/fenced-keys.test.ts',
  'libs/partition/test/leases.test.ts',
  'libs/partition/test/partition.test.ts',
  'libs/partition/test/transactions.test.ts',
  'libs/persistence/test/batch-slices.test.ts',
  'libs/persistence/test/contract/partition-store.test.ts',
  'libs/persistence/test/large-databases.test.ts',
  'libs/persistence/test/metadata-store.test.ts',
  'libs/persistence/test/partial-reads.test.ts',
  'libs/persistence/test/storable-text.test.ts',
  'libs/raft/test/node/group.test.ts',
  'libs/raft/test/objects/collections.test.ts',
  'libs/raft/test/paper/safety.test.ts',
  'libs/raft/test/transport/frame.test.ts',
  'libs/raft/test/transport/security.test.ts',
  'libs/raft/test/wal/wal.test.ts',
  'libs/read-manager/test/attempts.test.ts',
  'libs/read-manager/test/leased-streams.test.ts',
  'libs/read-manager/test/leases.test.ts',
  'libs/read-manager/test/push.test.ts',
  'libs/read-manager/test/web-socket-streams.test.ts',
  'libs/write-manager/test/access.test.ts',
  'libs/write-manager/test/retried-requests.test.ts',
  'libs/write-manager/test/topic-admin.test.ts',
  'loadtest/test/instructions/budget.test.ts',
]
