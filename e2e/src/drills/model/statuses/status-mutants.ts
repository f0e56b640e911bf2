import type { Mutant } from '../../chaos/mutant.js'

const LEASE_TABLE = 'libs/partition/dist/consumer/lease-table.js'
const OUTCOME_LOG = 'libs/partition/dist/outcomes/outcome-log.js'
const OUTCOME_READS = 'libs/broker/dist/jobs/outcome-reads.js'

export const STATUS_MUTANTS: readonly (Omit<Mutant, 'faults'> & { readonly seed: number })[] = [
  {
    id: 'cancelled-lease-expires',
    seed: 2,
    bug: 'A job is reported as cancelled one lease after its worker notices, while its handler still runs.',
    changes: [
      {
        file: 'libs/broker/dist/delivery/message-leases.js',
        find: '{ ...this.#toOperation(settlement), at: replica.appendTime }',
        replace: '{ ...this.#toOperation(settlement) }',
      },
      {
        file: 'libs/broker/dist/delivery/message-leases.js',
        find: 'return { rejected, cancelled };',
        replace: 'return { rejected, cancelled: [] };',
      },
    ],
    caughtBy: ['status-while-running'],
  },
  {
    id: 'cancel-frees-key',
    seed: 2,
    bug: "A cancellation lets the key's next job start beside the running handler.",
    changes: [
      {
        file: LEASE_TABLE,
        find: "lease?.state === 'leased' && !isExpired(lease.until, at)",
        replace: 'false',
      },
    ],
    caughtBy: ['key-overlap'],
  },
  {
    id: 'seek-ends-cancelled-lease',
    seed: 2,
    bug: 'A seek past a cancelled job reports it as cancelled, although its handler succeeds.',
    changes: [
      {
        file: LEASE_TABLE,
        find: 'cancelling.push(lease);',
        replace: 'log.add(cancelled(lease, lease.from, lease.cancellation));',
      },
    ],
    caughtBy: ['status-false'],
  },
  {
    id: 'seek-runs-cancelled',
    seed: 13,
    bug: 'Every seek clears the cancellations.',
    changes: [
      {
        file: LEASE_TABLE,
        find: 'log?.seek(offset, unfinished, clearsCancellations === true, gaps)',
        replace: 'log?.seek(offset, unfinished, true, gaps)',
      },
    ],
    caughtBy: ['cancelled-job-ran'],
  },
  {
    id: 'seek-drops-results',
    seed: 3,
    bug: 'A seek drops the outcomes of the jobs that it does not replay.',
    changes: [
      {
        file: OUTCOME_LOG,
        find: 'this.#remove(offset, Infinity, REPLAYED_STATES, gaps);',
        replace: 'this.#remove(0, Infinity, REPLAYED_STATES), this.raiseKnownFrom(offset);',
      },
    ],
    caughtBy: ['status-lost'],
  },
  {
    id: 'completes-skipped',
    seed: 2,
    bug: 'A job that a seek has skipped is reported as completed.',
    changes: [{ file: OUTCOME_LOG, find: 'from <= offset && offset < to', replace: 'false' }],
    caughtBy: ['status-false'],
  },
  {
    id: 'reads-only-memory',
    seed: 22,
    bug: 'An outcome that has left memory looks like an ordinary ack.',
    changes: [{ file: OUTCOME_READS, find: "return 'unread';", replace: 'return undefined;' }],
    caughtBy: ['status-changed'],
  },
  {
    id: 'lists-only-memory',
    seed: 22,
    bug: 'A list lacks the jobs whose outcomes have left memory.',
    changes: [{ file: OUTCOME_READS, find: '[...older, ...newer.outcomes]', replace: '[...newer.outcomes]' }],
    caughtBy: ['job-unlisted'],
  },
  {
    id: 'counts-failures-as-completed',
    seed: 3,
    bug: 'The number of completed jobs includes the failed ones.',
    changes: [
      {
        file: 'libs/partition/dist/counts/job-census.js',
        find: '[completed, failed, this.#cancelled]',
        replace: '[completed, this.#cancelled]',
      },
    ],
    caughtBy: ['job-count'],
  },
  {
    id: 'retries-any-job',
    seed: 2,
    bug: 'A retry runs a job that is no longer failed.',
    changes: [
      {
        file: 'libs/broker/dist/dead-letters/letter-verdicts.js',
        find: "if (kind === 'stale' || kind === 'open')",
        replace: 'if (false)',
      },
    ],
    caughtBy: ['job-ran-again', 'retry-count'],
  },
  {
    id: 'shutdown-spends-attempt',
    seed: 4,
    bug: 'A shutdown nacks a message before its handler can release it.',
    changes: [
      {
        file: 'libs/client/dist/consume/consumer.js',
        find: '!batch.some(({ isWatched }) => isWatched)',
        replace: 'true',
      },
    ],
    caughtBy: ['job-attempts'],
  },
  {
    id: 'starts-cancelled-prefetch',
    seed: 4,
    bug: 'A prefetched job starts long after its cancellation.',
    changes: [
      {
        file: 'libs/client/dist/consume/held/leases.js',
        find: '[...lost, ...cancelled].filter(',
        replace: '[...lost].filter(',
      },
    ],
    caughtBy: ['cancelled-job-ran'],
  },
  {
    id: 'drops-last-progress',
    seed: 2,
    bug: "A job's last progress value is not sent.",
    changes: [
      {
        file: 'libs/client/dist/consume/settle/settlements.js',
        find: 'if (deliveries.some(hasProgress))',
        replace: 'if (false)',
      },
    ],
    caughtBy: ['status-value'],
  },
]
