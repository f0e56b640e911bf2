import type { Mutant } from '../chaos/mutant.js'
import { STATUS_MUTANTS } from './statuses/status-mutants.js'

/** Released versions had many of these bugs. */
export const MUTANTS: readonly (Omit<Mutant, 'faults'> & { readonly seed: number })[] = [
  {
    id: 'prefetch-counts',
    seed: 7,
    bug: 'A prefetched message that no code saw uses up an attempt.',
    changes: [
      {
        file: 'libs/client/dist/consume/settle/settler.js',
        find: 'if (delivery.ackId !== undefined)\n                this.#settlements.release(delivery);',
        replace: 'if (delivery.ackId !== undefined) this.#settlements.nack(delivery, undefined, 0);',
      },
    ],
    caughtBy: ['untried-attempt'],
  },
  {
    id: 'last-attempt-shares',
    seed: 29,
    bug: 'A last attempt runs beside other messages, whose crash would dead-letter it.',
    changes: [
      {
        file: 'libs/client/dist/consume/intake.js',
        find: 'fields.last_attempt === true',
        replace: 'false',
      },
      {
        file: 'libs/client/dist/consume/fetch/fetch-loop.js',
        find: '{ has_others: true }',
        replace: '{ has_others: false }',
      },
    ],
    caughtBy: ['last-attempt-alone'],
  },
  {
    id: 'isolates-every-last-attempt',
    seed: 2,
    bug: 'A last attempt stops its worker although no lease has expired.',
    changes: [
      {
        file: 'libs/client/dist/consume/fetch/fetcher.js',
        find: 'share_last_attempts: true',
        replace: 'share_last_attempts: false',
      },
    ],
    caughtBy: ['needless-isolation'],
  },
  {
    id: 'crash-takes-neighbour',
    seed: 29,
    bug: 'A crash dead-letters the last attempts that ran beside its cause.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease.js',
        find: "return range.isolation === 'waived'",
        replace: 'return false',
      },
    ],
    caughtBy: ['crash-victim'],
  },
  {
    id: 'keeps-prefetch',
    seed: 6,
    bug: 'Prefetched messages wait for a slow handler while another worker is idle.',
    changes: [
      { file: 'libs/client/dist/consume/settle/surplus.js', find: 'this.#deadlines.add(', replace: 'void (' },
    ],
    caughtBy: ['liveness'],
  },
  {
    id: 'settles-twice',
    seed: 2,
    bug: 'A message that its handler has nacked or released is also acknowledged.',
    changes: [
      {
        file: 'libs/client/dist/consume/settle/settler.js',
        find: "if (delivery.state !== 'running')",
        replace: 'if (false)',
      },
    ],
    caughtBy: ['client-invariant'],
  },
  {
    id: 'release-ignores-delay',
    seed: 2,
    bug: 'A postponed message is redelivered at once.',
    changes: [
      {
        file: 'libs/client/dist/consume/settle/settlements.js',
        find: 'if (delayMs === 0)',
        replace: 'if (true)',
      },
    ],
    caughtBy: ['postponed'],
  },
  {
    id: 'close-rejects-publish',
    seed: 8,
    bug: 'A handler cannot publish once close() has been called.',
    changes: [
      {
        file: 'libs/client/dist/publish/publisher.js',
        find: 'if (this.#parts.consumers.isClosed)',
        replace: 'if (this.#parts.consumers.isClosing)',
      },
    ],
    caughtBy: ['handler-publishes'],
  },
  {
    id: 'redrives-to-topic',
    seed: 7,
    bug: 'A redrive reaches every group.',
    changes: [
      {
        file: 'libs/read-manager/dist/redrive/redrive-router.js',
        find: "this.#isToTopic = to === 'topic'",
        replace: 'this.#isToTopic = true',
      },
    ],
    caughtBy: ['other-group'],
  },
  {
    id: 'skips-silently',
    seed: 6,
    bug: 'Retention deletes messages that are backing off or waiting for their key, and no consumer is told.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/consumer.js',
        find: 'table.skipped += table.dropBefore(logStart);',
        replace: 'table.dropBefore(logStart);',
      },
    ],
    caughtBy: ['skipped'],
  },
  {
    id: 'ends-early',
    seed: 11,
    bug: 'A loop with follow: false ends at the first empty response.',
    changes: [
      {
        file: 'libs/client/dist/consume/fetch/fetch-loop.js',
        find: 'else if (!wasIdle)',
        replace: 'else if (true) this.#end(); else if (!wasIdle)',
      },
    ],
    caughtBy: ['other-group'],
  },
  {
    id: 'mixes-up-results',
    seed: 3,
    bug: 'All jobs of one ack get the result of the first.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease-table.js',
        find: 'add(acknowledged(range, job,',
        replace: 'add(acknowledged(range, { ...job, text: finished.jobs[0].text },',
      },
    ],
    caughtBy: ['job-result'],
  },
  {
    id: 'completes-dead-letters',
    seed: 3,
    bug: 'A dead-lettered job is reported as completed.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/job-status.js',
        find: 'return statusOfOutcome(outcome);',
        replace:
          "return outcome.state === 'failed' ? { state: 'completed', attempts: 0, timestamp } : statusOfOutcome(outcome);",
      },
    ],
    caughtBy: ['job-false-outcome'],
  },
  {
    id: 'delivers-cancelled',
    seed: 25,
    bug: 'A waiting job stays in the queue when it is cancelled.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease-table.js',
        find: 'this.endCancelled(cancelled(lease, offset, cancellation));',
        replace: 'this.add(lease), this.endCancelled(cancelled(lease, offset, cancellation));',
      },
    ],
    caughtBy: ['cancel-ignored', 'job-redelivered'],
  },
  {
    id: 'exceeds-key-concurrency',
    seed: 34,
    bug: 'A key gets one lease more than its limit.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/key-rotation.js',
        find: '= keyConcurrency ?? Infinity',
        replace: '= (keyConcurrency ?? Infinity) + 1',
      },
    ],
    caughtBy: ['key-concurrency'],
  },
  {
    id: 'keys-take-no-turns',
    seed: 4,
    bug: 'Keys with equally many active jobs are always served in the same order.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/key-rotation.js',
        find: 'state.turn = ++this.#lastTurn;',
        replace: 'state.turn = key;',
      },
    ],
    caughtBy: ['key-starved'],
  },
  {
    id: 'lease-ignores-filter',
    seed: 20,
    bug: 'A lease request delivers the messages that the filter rejects.',
    changes: [
      {
        file: 'libs/broker/dist/delivery/choosing/lease-pass.js',
        find: '(parts.filters.required(leader, request) ?? parts).reader',
        replace: 'parts.reader',
      },
    ],
    caughtBy: ['not-due'],
  },
  {
    id: 'filtered-job-completes',
    seed: 4,
    bug: 'A message that the filter has skipped is reported as a completed job.',
    changes: [
      {
        file: 'libs/broker/dist/delivery/reading/job-messages.js',
        find: 'this.#matcher = matcher;',
        replace: '',
      },
    ],
    caughtBy: ['filtered-job'],
  },
  ...STATUS_MUTANTS,
]
