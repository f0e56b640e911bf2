import type { Mutant } from '../chaos/mutant.js'

export interface SwarmMutant extends Omit<Mutant, 'faults'> {
  /** The hunt enables only these options and commands, so that it does not depend on a rare seed. */
  readonly features: readonly string[]
}

export const SWARM_MUTANTS: readonly SwarmMutant[] = [
  {
    id: 'seek-erases-dead-letters',
    bug: 'A seek removes the dead letters of the jobs that it replays, before they have run.',
    changes: [
      {
        file: 'libs/broker/dist/dead-letters/failure-check.js',
        find: "!leases.isCancelled(offset))\n            return 'open';",
        replace: "!leases.isCancelled(offset))\n            return 'stale';",
      },
    ],
    features: ['deadLetter', 'seekBack'],
    caughtBy: ['letter-lost', 'job-lost'],
  },
  {
    id: 'ranks-latest-first',
    bug: 'A list from the earliest finished job asks its leaders for the latest ones.',
    changes: [
      {
        file: 'libs/read-manager/dist/jobs/finished-jobs.js',
        find: "const isReversed = cursor.kind === 'earliest-finished';",
        replace: 'const isReversed = false;',
      },
    ],
    features: ['deadLetter', 'compareListOrders'],
    caughtBy: ['job-state'],
  },
  {
    id: 'lists-without-priorities',
    bug: 'The order of delivery ignores the priorities of the jobs that wait in lists.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/delivery-search.js',
        find: 'priority: priorities?.[i] ?? 0',
        replace: 'priority: 0',
      },
    ],
    features: ['message.priority', 'compareListOrders'],
    caughtBy: ['job-state'],
  },
  {
    id: 'selects-whole-lists',
    bug: 'A range of priorities also selects the other jobs of a list that has one of them.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/delivery-search.js',
        find: 'rank.priority < min || rank.priority > max || ',
        replace: '',
      },
    ],
    features: ['message.priority', 'compareListOrders'],
    caughtBy: ['job-state'],
  },
  {
    id: 'counts-neighbouring-priority',
    bug: 'A count by priority shifts each range by one.',
    changes: [
      {
        file: 'libs/partition/dist/counts/priority-counts.js',
        find: 'edge <= priority',
        replace: 'edge < priority',
      },
    ],
    features: ['message.priority', 'compareListOrders'],
    caughtBy: ['job-state'],
  },
  {
    id: 'cancels-outside-filter',
    bug: "Cancelling a key's jobs deletes delayed messages that the group's filter rejects.",
    changes: [
      {
        file: 'libs/broker/dist/scheduling/delayed-selection.js',
        find: 'owners.some((matches) => matches(message))',
        replace: 'true',
      },
    ],
    features: ['group.filter', 'message.delay_ms', 'cancelJobsOfKey'],
    caughtBy: ['job-lost'],
  },
  {
    id: 'forgets-dead-letter-topic',
    bug: "A successor loses the failed jobs in a deleted group's own dead-letter topic.",
    changes: [
      {
        file: 'libs/metadata/dist/state/takeover-commands.js',
        find: 'topics.set(topic, recordDeadLetterTopic(tables, topic, deadLetterTopic));',
        replace: '',
      },
    ],
    features: ['group.dead_letter_topic', 'deadLetter', 'replaceGroup', 'deleteReplacedGroup'],
    caughtBy: ['job-lost'],
  },
  {
    id: 'backs-up-half-a-replacement',
    bug: 'An online backup has a new group without the jobs that it took over, so finished jobs run again.',
    changes: [
      {
        file: 'apps/cli/dist/backup/online/cluster-copy.js',
        find: 'finishedTakeover(before, middle) ??',
        replace: '',
      },
    ],
    features: ['backUp', 'restore', 'replaceGroup', 'deleteReplacedGroup', 'deadLetter'],
    caughtBy: ['job-state', 'job-lost'],
  },
  {
    id: 'resume-undoes-replacement',
    bug: 'A resume that spans topics also resumes a replaced group.',
    changes: [
      {
        file: 'apps/cli/dist/commands/remote/group-states.js',
        find: 'consumer.replaced_by !== undefined',
        replace: 'false',
      },
      {
        file: 'apps/cli/dist/commands/remote/group-states.js',
        find: 'keepsReplacement: true',
        replace: 'force: true',
      },
    ],
    features: ['replaceGroup', 'resumeEverywhere'],
    caughtBy: ['isolation'],
  },
  {
    id: 'late-job-holds-key',
    bug: 'A waiting unique job that is past its deadline makes a fresh job a duplicate, so neither runs.',
    changes: [
      { file: 'libs/broker/dist/replica/held-deadlines.js', find: "late: 'free'", replace: "late: 'held'" },
    ],
    features: ['message.dedup_until=finished', 'message.expires_in_ms', 'message.expires_at'],
    caughtBy: ['overdue-original'],
  },
  {
    id: 'cancelled-job-keeps-key',
    bug: "With `dedupUntil: 'removed'`, a cancelled job still makes a new one a duplicate, so neither runs.",
    changes: [
      {
        file: 'libs/broker/dist/replica/held-jobs.js',
        find: "leases.isCancelled(offset))\n            return 'removed';",
        replace: "leases.isCancelled(offset))\n            return 'finished';",
      },
    ],
    features: ['message.dedup_until=removed', 'cancelJobsOfKey'],
    caughtBy: ['false-duplicate'],
  },
  {
    id: 'expires-with-first-missed-tick',
    bug: 'A message that stands for missed ticks has the deadline of the first.',
    changes: [
      {
        file: 'libs/broker/dist/scheduling/publish-round.js',
        find: 'newestMissedTick(message, round.at)',
        replace: 'message.dueAt',
      },
    ],
    features: ['setSchedule', 'schedule.expires_in_ms', 'jumpInTime'],
    caughtBy: ['early-deadline'],
  },
  {
    id: 'confirms-nack-before-failure',
    bug: 'A final nack is confirmed while its job is still active.',
    changes: [
      { file: 'libs/broker/dist/delivery/acks/final-nacks.js', find: 'waitMs > 0 &&', replace: 'false &&' },
      {
        file: 'libs/broker/dist/delivery/acks/final-nacks.js',
        find: 'among(leader.proposedLeases(consumerId), messages, isFailing).map(',
        replace: '[].map(',
      },
    ],
    features: ['deadLetter'],
    caughtBy: ['late-failure'],
  },
  {
    id: 'cancels-for-every-group',
    bug: 'A delayed job that one group cancels for itself is cancelled for all groups.',
    changes: [
      {
        file: 'libs/read-manager/dist/jobs/job-commands.js',
        find: 'request.isForAllGroups === false',
        replace: 'false',
      },
    ],
    features: ['message.delay_ms', 'cancelDelayedJobForGroup'],
    caughtBy: ['job-lost'],
  },
  {
    id: 'delivers-aborted-jobs',
    bug: 'The messages of an aborted Kafka transaction become jobs.',
    changes: [
      {
        file: 'libs/broker/dist/delivery/reading/aborted-messages.js',
        find: 'isAborted(replica, batch) ? placeholderOf(batch) : batch',
        replace: 'batch',
      },
    ],
    features: ['kafkaCommit', 'kafkaAbort'],
    caughtBy: ['message-invented'],
  },
  {
    id: 'inbox-applies-redelivery',
    bug: 'The inbox runs the handler for a message that an earlier transaction has applied.',
    changes: [
      {
        file: 'libs/client/dist/database/inbox-claims.js',
        find: "letter === 'n'",
        replace: "letter === 'n' || letter === 'a'",
      },
    ],
    features: ['inbox', 'batchInbox', 'seekBack'],
    caughtBy: ['inbox-repeated'],
  },
  {
    id: 'inbox-skips-reused-offset',
    bug: 'After a restore, the inbox acknowledges a new message because it has applied another one at its offset.',
    changes: [
      { file: 'libs/client/dist/database/inbox-claims.js', find: 'reused.push(delivery)', replace: '' },
    ],
    features: ['inbox', 'batchInbox', 'backUp', 'restore'],
    caughtBy: ['job-lost'],
  },
  {
    id: 'files-without-priorities',
    bug: 'The leader files every job with the priority 0.',
    changes: [
      {
        file: 'libs/broker/dist/delivery/filing/priority-filing.js',
        find: 'priorityAt?.(offset) ?? 0',
        replace: '0',
      },
    ],
    features: ['message.priority'],
    caughtBy: ['job-priority'],
  },
  {
    id: 'forgets-own-limit',
    bug: "Expired leases count towards the group's delivery limit instead of the job's own.",
    changes: [
      {
        file: 'libs/partition/dist/consumer/consumer-leases.js',
        find: 'history.deliveriesMax ?? deliveriesMax',
        replace: 'deliveriesMax',
      },
    ],
    features: ['message.max_deliveries', 'group.lease_ms', 'keepRunning', 'jumpInTime'],
    caughtBy: ['job-attempts'],
  },
  {
    id: 'forgets-own-backoff',
    bug: "A nack uses the group's backoff instead of the job's own.",
    changes: [
      { file: 'libs/read-manager/dist/leases/message-settlement.js', find: 'retry?.delayMs ??', replace: '' },
    ],
    features: ['message.retry_delay_ms', 'message.retry_jitter', 'fail'],
    caughtBy: ['job-backoff'],
  },
  {
    id: 'stall-uses-attempt',
    bug: 'An expired lease uses an attempt although the job has stalls left.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease.js',
        find: '{ ...withoutLastDelivery(range), stalls }',
        replace: '{ ...range, stalls }',
      },
    ],
    features: ['group.max_stalls', 'group.lease_ms', 'keepRunning', 'jumpInTime'],
    caughtBy: ['job-stalls'],
  },
  {
    id: 'forgets-withheld-job',
    bug: 'Urgent jobs overtake the job that a worker has drained for, so it drains forever, and no ordinary job runs.',
    changes: [
      {
        file: 'libs/broker/dist/delivery/choosing/withheld-jobs.js',
        find: 'jobs?.get(request.consumerId)',
        replace: 'undefined',
      },
    ],
    features: ['progress'],
    caughtBy: ['job-starved'],
  },
  {
    id: 'ack-keeps-discarded-job',
    bug: 'An ack with `discard` sets no mark, so its job stays completed.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease-table.js',
        find: 'this.outcomeLog?.discard(from, to);',
        replace: '',
      },
    ],
    features: ['discardWithAck'],
    caughtBy: ['job-state'],
  },
  {
    id: 'discard-keeps-result',
    bug: 'Discarding a completed job leaves its outcome.',
    changes: [
      {
        file: 'libs/partition/dist/consumer/lease-table.js',
        find: 'if (hasOutcome &&',
        replace: 'if (false &&',
      },
    ],
    features: ['returnResult', 'discardCompletedJob'],
    caughtBy: ['job-state'],
  },
  {
    id: 'trim-ignores-keep',
    bug: 'A bulk discard also selects the newest jobs, which it must spare.',
    changes: [
      {
        file: 'libs/read-manager/dist/jobs/ranked-selection.js',
        find: 'isEarlier(job, boundary)',
        replace: 'true',
      },
    ],
    features: ['returnResult', 'trimCompletedJobs'],
    caughtBy: ['wrong-discard'],
  },
  {
    id: 'trim-ignores-age',
    bug: 'A bulk discard of completed jobs also selects young ones.',
    changes: [
      {
        file: 'libs/read-manager/dist/jobs/ranked-selection.js',
        find: 'countMax, cutoffAt, agesAcks',
        replace: 'countMax, agesAcks',
      },
    ],
    features: ['returnResult', 'trimCompletedJobs'],
    caughtBy: ['wrong-discard'],
  },
  {
    id: 'keep-counts-later-jobs',
    bug: 'A bulk discard counts the jobs after `finished_by` towards `keep`, and so spares too few earlier ones.',
    changes: [
      {
        file: 'libs/read-manager/dist/jobs/ranked-selection.js',
        find: 'run.request.ranking?.ignoresLater === true',
        replace: 'false',
      },
    ],
    features: ['returnResult', 'trimCompletedJobs'],
    caughtBy: ['wrong-discard'],
  },
  {
    id: 'cancel-ignores-active',
    bug: 'A cancellation with `active: false` also asks an active job to stop.',
    changes: [
      {
        file: 'libs/broker/dist/jobs/partition-jobs.js',
        find: 'job.sparesActive === true',
        replace: 'false',
      },
    ],
    features: ['cancelJob', 'keepRunning'],
    caughtBy: ['job-state'],
  },
  {
    id: 'cancel-ignores-ready',
    bug: 'A cancellation with `ready: false` also cancels a waiting job.',
    changes: [
      { file: 'libs/broker/dist/jobs/partition-jobs.js', find: 'job.sparesReady === true', replace: 'false' },
    ],
    features: ['cancelJob'],
    caughtBy: ['job-state'],
  },
  {
    id: 'cancel-ignores-delayed',
    bug: 'A cancellation with `delayed: false` also cancels a job in its backoff.',
    changes: [
      {
        file: 'libs/broker/dist/jobs/partition-jobs.js',
        find: 'job.sparesDelayed === true',
        replace: 'false',
      },
    ],
    features: ['cancelJob', 'postpone', 'release.delay_ms'],
    caughtBy: ['job-state'],
  },
  {
    id: 'cancel-ignores-force',
    bug: 'A forced cancellation leaves an active job to its worker.',
    changes: [
      { file: 'libs/broker/dist/jobs/partition-jobs.js', find: 'job.endsLease !== true', replace: 'true' },
    ],
    features: ['cancelJob', 'keepRunning'],
    caughtBy: ['job-state'],
  },
  {
    id: 'retry-ignores-states',
    bug: 'A retry that is meant only for a backoff also retries a failed job.',
    changes: [
      {
        file: 'libs/read-manager/dist/jobs/job-commands.js',
        find: "report.state === 'failed' && request.states.includes('failed')",
        replace: "report.state === 'failed'",
      },
    ],
    features: ['deadLetterAndRetry'],
    caughtBy: ['job-state'],
  },
  {
    id: 'limit-takes-latest',
    bug: 'A bulk discard with a limit begins at the job that has finished last.',
    changes: [
      {
        file: 'libs/read-manager/dist/jobs/ranked-selection.js',
        find: "const order = 'earliest-finished';",
        replace: "const order = boundary === undefined ? 'finished' : 'earliest-finished';",
      },
    ],
    features: ['returnResult', 'trimCompletedJobs'],
    caughtBy: ['wrong-discard'],
  },
]
