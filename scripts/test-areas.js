/**
 * The test files that are too slow for `npm test`, by area. `.ci/run <area>` runs one area, and lists the programs that it
 * needs. A file belongs to one area.
 */
const DRIVERS = 'drivers|inbox|outbox|outbox-errors|outbox-relay|pgbouncer'

export const AREAS = {
  api: [
    `e2e/test/api/!(${DRIVERS}|real-input).test.ts`,
    'e2e/test/simulated/api/{bulk-errors,bulk-jobs,bulk-promotion,bullmq-backend,bullmq-outcomes,bullmq-removal,bullmq-table,discarded-jobs,filters,group-cancellation,group-replacement,group-takeover,kept-key-limit,late-unique-jobs,many-discards,priority-backlog,queue}.test.ts',
    'apps/cli/test/client-{connection,library,scheduling,tokens}.test.ts',
    'libs/access/test/token-keys.test.ts',
    'libs/broker/test/*/{fair-order,finish-ranking,job-model,job-scan,stored-outcomes}.test.ts',
    'libs/load-balancer/test/{connection-fallback,faults,forwarding}.test.ts',
    'libs/read-manager/test/consume.test.ts',
    'libs/write-manager/test/{retried-requests,unique-jobs}.test.ts',
  ],
  benchmarks: ['loadtest/test/bench/{bench,smoke-*}.test.ts'],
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
    'e2e/test/simulated/faults/{broken-link,catch-up,consume-retries,damaged-storage,different-state,doubted-jump,forced-recovery,incomplete-state,kill-leader,lost-jobs,many-job-calls,shared-clock-error,slow-storage,workers}.test.ts',
    'e2e/test/simulated/world/replay.test.ts',
    'libs/broker/test/*/{aborted-ranges-limit,damaged-pages,database-crash,incomplete-state,large-partition-state,partition,partition-catch-up}.test.ts',
    'libs/persistence/test/row-proofs.test.ts',
  ],
  kafka: [
    'e2e/test/kafka/*.test.ts',
    'e2e/test/simulated/kafka/{consumer-protocol,groups,planned-moves,transaction-access,transaction-failover}.test.ts',
  ],
  operating: [
    'e2e/test/operating/*.test.ts',
    'e2e/test/simulated/operating/{abandoned-join,changed-addresses,plan-estimates,planned-work,replacement,restored-growth}.test.ts',
    'apps/cli/test/run-cluster.test.ts',
    'loadtest/test/stalls/{probe,sample}.test.ts',
  ],
  packaging: [
    'e2e/test/packaging/*.test.ts',
    'e2e/test/ci/resume.test.ts',
    'apps/cli/test/test-broker.test.ts',
  ],
  python: ['e2e/test/python/*.test.ts'],
  raft: [
    'libs/raft/test/{admin/admin-tcp,example-atm,node/tcp,packed,readme,testing/sim,transport/abuse}.test.ts',
    'libs/raft/test/snapshot/{crash,exchange,store}.test.ts',
    'libs/raft/test/wal/{bulk,copy-forward,crash,damage,damage-records,decode,incarnation,model,reserve}.test.ts',
  ],
  storage: [
    'libs/broker/test/copying/full-priority-lists.test.ts',
    'libs/broker/test/repair/{maintenance,silent-damage}.test.ts',
    'libs/broker/test/retention/{batch-joining,topic-compaction}.test.ts',
    'libs/persistence/test/{contract/compacted-batches,contract/differential,large-databases,slice-cleanup,slice-compression}.test.ts',
    'libs/postgres/test/{postgres-server,sql-reader,template,upgrade}.test.ts',
  ],
  upgrade: ['e2e/test/upgrade/*.test.ts'],
}

/**
 * The files of the areas that the gate runs: about one for each boundary and kind of fault. `.ci/run rest` runs every file
 * that is not listed here. The gate must take at most 15 minutes on two idle cores.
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
  'e2e/test/api/bullmq-on-redis.test.ts',
  'e2e/test/kafka/clients.test.ts',
  'e2e/test/python/client.test.ts',
  'e2e/test/python/job-fields.test.ts',
  // Faults
  'e2e/test/faults/crash.test.ts',
  'e2e/test/faults/forced-recovery.test.ts',
  'e2e/test/faults/full-disk.test.ts',
  'e2e/test/faults/lost-database.test.ts',
  // Raft over TCP
  'libs/raft/test/node/tcp.test.ts',
  // Operating and installing
  'e2e/test/operating/online-backup.test.ts',
  'e2e/test/operating/tls.test.ts',
  'e2e/test/packaging/documented-examples.test.ts',
  // A rolling upgrade from the previous release
  'e2e/test/upgrade/mixed-versions.test.ts',
  'e2e/test/upgrade/upgraded-metadata.test.ts',
  // The examples of the previous release
  'e2e/test/python/released-guide.test.ts',
  'e2e/test/upgrade/intended-breaks.test.ts',
  'e2e/test/upgrade/released-outputs.test.ts',
]
