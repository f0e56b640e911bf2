import type { Mutant } from '../chaos/mutant.js'
import type { ScenarioName } from '../simulate/scenarios.js'

/** Each of these reverts the fix of a real bug. */
export const REGRESSIONS: readonly (Omit<Mutant, 'faults'> & { readonly scenario: ScenarioName })[] = [
  {
    id: 'commits-during-backup',
    bug: 'Commits continue while a backup captures the partitions, so it has only a part of a transaction.',
    changes: [
      {
        file: 'libs/broker/dist/kafka/transactions/transaction-coordinator.js',
        find: 'this.commits.pass(finish)',
        replace: 'finish()',
      },
    ],
    scenario: 'backups',
    caughtBy: ['torn-transaction'],
  },
  {
    id: 'manager-serves-old-metadata',
    bug: 'A restarted manager accepts revoked keys until its metadata has caught up.',
    changes: [
      {
        file: 'libs/broker-client/dist/metadata-follower.js',
        find: '#placeholder = new MetadataState();',
        replace: '#placeholder;',
      },
    ],
    scenario: 'revoked-keys',
    caughtBy: ['revoked-key'],
  },
  {
    id: 'broker-serves-old-metadata',
    bug: 'A restarted broker accepts revoked keys from Kafka clients until its metadata has caught up.',
    changes: [
      {
        file: 'libs/broker/dist/metadata/first-refresh.js',
        find: 'return this.#isDone;',
        replace: "return this.#source.state.clusterId !== '';",
      },
    ],
    scenario: 'revoked-keys',
    caughtBy: ['revoked-key'],
  },
  {
    id: 'resumes-append-clock',
    bug: 'A replica that leads again resumes its old append clock, and leases a message to a second worker.',
    changes: [
      {
        file: 'libs/broker/dist/replica/append-clock.js',
        find: 'resume(appendedAt) {',
        replace: 'resume(appendedAt) { return;',
      },
    ],
    scenario: 'leases-after-clock-jump',
    caughtBy: ['lease-shared'],
  },
  {
    id: 'orders-attempts-by-own-clock',
    bug: 'Load balancers do not share their attempt clocks, so an attempt can requeue what its retry has delivered.',
    changes: [
      {
        file: 'libs/relay/dist/relay-server.js',
        find: 'attemptClock?.observe(doubleOf(theirs));',
        replace: '',
      },
    ],
    scenario: 'consume-retries',
    caughtBy: ['consumer-went-back'],
  },
  {
    id: 'truncates-every-log',
    bug: 'Every Raft log is truncated while the write-ahead log is above its limit, so a new replica never catches up.',
    changes: [
      {
        file: 'libs/broker/dist/retention/log-truncation.js',
        find: 'wal.pinnedBytes(group.id) >= pinnedBytesMax',
        replace: 'wal.stats().diskBytes > limits.logBytesMax',
      },
    ],
    scenario: 'replica-catch-up',
    caughtBy: ['catch-up'],
  },
  {
    id: 'believes-incomplete-state',
    bug: 'Stored rows are not compared with their count and digest, so a lost or altered row counts as a fact.',
    changes: [
      {
        file: 'libs/persistence/dist/proofs/tally.js',
        find: 'count !== 0 || digest !== 0',
        replace: 'false',
      },
    ],
    scenario: 'damage',
    caughtBy: ['wrong-result'],
  },
]
