import type { SwarmMutant } from '../swarm/mutants.js'

export const QUEUE_MUTANTS: readonly SwarmMutant[] = [
  {
    id: 'discard-is-not-recorded',
    bug: 'A discard only removes the dead letter, so a redrive that has already read it runs the job.',
    changes: [
      {
        file: 'libs/broker/dist/dead-letters/letter-verdicts.js',
        find: "this.#mark(offset, 'discarded', callId)",
        replace: "leader.updateConsumer({ kind: 'drop-outcome', consumerId, offset })",
      },
    ],
    features: ['redrive', 'discardJobs', 'job.discard'],
    caughtBy: ['false-discard', 'job-rerun'],
  },
  {
    id: 'counts-miss-changes',
    bug: "A leader's index of outcomes does not follow their changes after a count has built it.",
    changes: [
      {
        file: 'libs/broker/dist/replica/partition-leader.js',
        find: 'this.#countIndex?.follow();',
        replace: '',
      },
    ],
    features: [],
    caughtBy: ['count-differs'],
  },
  {
    id: 'counts-deleted-messages',
    bug: 'Counts include the jobs whose messages retention has deleted around a failed one.',
    changes: [
      {
        file: 'libs/partition/dist/counts/message-gaps.js',
        find: 'addBatch(from, to, offsetDeltas) {',
        replace: 'addBatch(from, to, offsetDeltas) { return;',
      },
    ],
    features: ['retentionAckedMs', 'jumpInTime'],
    caughtBy: ['count-differs'],
  },
  {
    id: 'deletes-other-groups-failures',
    bug: "A group's dead-letter retention also deletes the failed jobs of a group that keeps them longer.",
    changes: [
      {
        file: 'libs/broker/dist/retention/expired-retention.js',
        find: 'this.#periodMsOf(origin, topic) <= periodMs',
        replace: 'true',
      },
    ],
    features: ['deadLetterRetentionMs', 'jumpInTime'],
    caughtBy: ['job-forgotten'],
  },
]
