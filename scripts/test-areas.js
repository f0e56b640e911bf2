/**
 * The test files that are too slow for `npm test`, by area. `.ci/run <area>` runs one area, and lists the programs that it
 * needs. A file belongs to one area.
 */
const DRIVERS = 'drivers|inbox|outbox|outbox-relay|pgbouncer'

export const AREAS = {
  api: [
    `e2e/test/api/!(${DRIVERS}|real-input).test.ts`,
    'apps/cli/test/client-{connection,library,scheduling,tokens}.test.ts',
    'libs/access/test/token-keys.test.ts',
    'libs/broker/test/*/{fair-order,job-model,message-leases}.test.ts',
    'libs/load-balancer/test/{connection-fallback,faults,forwarding}.test.ts',
    'libs/read-manager/test/consume.test.ts',
    'libs/write-manager/test/unique-jobs.test.ts',
  ],
  browser: ['test/**/*.browser.ts'],
  drivers: [`e2e/test/api/@(${DRIVERS}).test.ts`, 'e2e/test/faults/bank.test.ts'],
  examples: [
    'apps/log-server/test/{http,simulation}.test.ts',
    'examples/chat/test/{chat-client,failover,tcp,terminal}.test.ts',
    'examples/logging/test/{nodes,proof}.test.ts',
    'examples/shop/test/shop.test.ts',
  ],
  faults: [
    'e2e/test/faults/!(bank).test.ts',
    'libs/broker/test/*/{aborted-ranges-limit,damaged-pages,database-crash,large-partition-state,partition,partition-catch-up}.test.ts',
  ],
  kafka: ['e2e/test/kafka/*.test.ts'],
  operating: [
    'e2e/test/operating/*.test.ts',
    'apps/cli/test/run-cluster.test.ts',
    'loadtest/test/bench/bench.test.ts',
  ],
  packaging: ['e2e/test/packaging/*.test.ts', 'apps/cli/test/test-broker.test.ts'],
  python: ['e2e/test/python/*.test.ts'],
  raft: [
    'libs/raft/test/{admin/admin-tcp,example-atm,node/tcp,packed,readme,testing/sim,transport/abuse}.test.ts',
    'libs/raft/test/snapshot/{crash,exchange,store}.test.ts',
    'libs/raft/test/wal/{bulk,copy-forward,crash,damage,damage-records,decode,incarnation,model,reserve}.test.ts',
  ],
  storage: [
    'libs/broker/test/retention/{batch-joining,topic-compaction}.test.ts',
    'libs/persistence/test/{contract/compacted-batches,contract/differential,slice-cleanup,slice-compression}.test.ts',
    'libs/postgres/test/{postgres-server,sql-reader,template,upgrade}.test.ts',
  ],
  upgrade: ['e2e/test/upgrade/*.test.ts'],
}
