import type { OutcomeSequence } from '@sluice/domain'
import type { FailureMark, MarkPage } from '../outcomes/failure-marks.js'
import type { FinalState, OffsetRange } from '../outcomes/outcome-window.js'
import type { AttemptLimits, Cancellation, Isolation } from './lease.js'
import type { JobOutcome } from './outcome-line.js'

export interface LeasedMessages {
  /** The id of the request that has leased the messages, as 32 hex digits. */
  readonly requestId: string
  readonly from: number
  readonly to: number
}

/** An acknowledged message whose outcome is stored. Its lease decides whether it has completed or failed. */
export interface FinishedJob {
  readonly offset: number
  readonly timestamp: number
  /** Whether `text` is the reason why there is no result, instead of a result. */
  readonly isError: boolean
  readonly text: string
}

/** A settlement as the Raft log stores it: durations have become times on the leader's clock. */
export type LoggedSettlement =
  /** Finishes the messages. With `logEpoch`, the last of them is remembered as `lastAcked`. */
  | {
      readonly kind: 'acknowledge'
      readonly logEpoch?: number
      readonly finished?: { readonly at: number; readonly jobs: readonly FinishedJob[] }
      /**
       * The jobs that complete are discarded, and store no outcome. It needs `finished`.
       */
      readonly discardsCompleted?: true
    }
  /** Makes the leases expire at `until`. With `progress`, it shortens no lease. */
  | {
      readonly kind: 'extend'
      readonly until: number
      /** The leader's time. With it, cancelled jobs are extended too, and their retention counts from then. */
      readonly at?: number
      readonly progress?: readonly { readonly offset: number; readonly text: string }[]
    }
  /** The attempt failed, and the messages back off until `until`. Only a job with a deadline needs `stack`. */
  | { readonly kind: 'nack'; readonly until: number; readonly error: string; readonly stack?: string }
  /** The messages never reached a handler, so the delivery does not count as an attempt. */
  | { readonly kind: 'release' }
  /** The messages back off until `until`, and the delivery does not count as an attempt. */
  | { readonly kind: 'postpone'; readonly until: number }
  /** The attempt failed, and the messages must not be retried. */
  | { readonly kind: 'reject'; readonly error: string; readonly stack: string }
  /** The messages have been moved to the dead-letter topic, but continue to block their key or partition. */
  | { readonly kind: 'park' }

export interface KeyBacklog {
  readonly key: number
  /** In ascending order. */
  readonly offsets: readonly number[]
}

/** The offsets that an operation moves the cursor past without making them jobs. */
export interface Skips {
  /**
   * The skipped ranges, in ascending order. A `block` operation lists none, because it skips every offset that its
   * `keys` omit.
   */
  readonly ranges: readonly OffsetRange[]
  /**
   * The end of the last skipped offset that compaction has removed, or 0. The consumer's `knownFrom` rises to it.
   * Offsets that are skipped for another reason leave the status of earlier jobs known.
   */
  readonly knownFrom: number
}

/** The field that exempts a single job from its deadline. */
interface Exemption {
  readonly ignoresDeadline?: true
}

/** The attempt and stall limits of the leased messages in [from, to). */
export interface LimitedRange extends AttemptLimits {
  readonly from: number
  readonly to: number
}

/** A job's priority, which takes the place of a `key` in the order `any`. */
interface Prioritised {
  readonly priority?: number
}

/** A change to one consumer's leases, as the Raft log stores it. `lease.ts` shows the state transitions. */
export type LeaseOperation = { readonly consumerId: number } & (
  | (LoggedSettlement & { readonly messages: readonly LeasedMessages[] })
  /** Leases messages to a request. They are either in the lease table already, or the consumer's next new ones. */
  | (LeasedMessages & {
      readonly kind: 'lease'
      /**
       * The number of the request's attempt. It is 0 without a request, when the leader leases and immediately
       * acknowledges offsets that compaction has removed.
       */
      readonly attempt: number
      /** The leader's time, in milliseconds since the epoch, like `until`. */
      readonly at: number
      readonly until: number
      /** The key's hash, for a single new message of a consumer that is ordered by key. */
      readonly key?: number
      /** The hash of each message's key, in place of `key`, for several new messages. All are different. */
      readonly keys?: readonly number[]
      /**
       * The offsets in [from, to) that are not leased, only among new messages. `keys` then has one for each offset
       * that is not skipped.
       */
      readonly skips?: Skips
      /**
       * If present, only these blocked messages of [from, to) are leased. They are in ascending order, and are the
       * oldest of their keys, or wait by priority.
       */
      readonly offsets?: readonly number[]
      /** Set if the lease is for moving the messages to the dead-letter topic, which does not count as an attempt. */
      readonly isDead?: true
      /** How a crash of the worker would affect this attempt. Only a redelivery has it. */
      readonly isolation?: Isolation
      readonly worker?: string | undefined
      readonly limits?: readonly LimitedRange[] | undefined
    })
  /**
   * Advances the cursor without delivering. With `key`, the messages wait for that key's earlier ones, and otherwise
   * they are ready.
   */
  | (Exemption &
      Prioritised & {
        readonly kind: 'set-aside'
        readonly from: number
        readonly to: number
        readonly key?: number
      })
  /** Like `set-aside`, for messages of several keys. */
  | {
      readonly kind: 'block'
      readonly from: number
      readonly to: number
      readonly keys: readonly KeyBacklog[]
      readonly skips?: Skips
    }
  /** Like `block`, for messages that wait by priority. The other offsets in [from, to) have no job. */
  | {
      readonly kind: 'prioritise'
      readonly from: number
      readonly to: number
      /** In ascending order. */
      readonly offsets: readonly number[]
      readonly priorities: readonly number[]
      /** See `Skips`. */
      readonly knownFrom: number
    }
  /** Marks overdue jobs for the dead-letter topic. [from, to) is either before the cursor, or the cursor passes it. */
  | {
      readonly kind: 'expire'
      readonly from: number
      readonly to: number
      /** The overdue jobs, in ascending order. */
      readonly offsets: readonly number[]
      /** The keys of the overdue jobs that are blocked. */
      readonly keys: readonly number[]
      /** See `Skips`. */
      readonly knownFrom: number
      /** The leader's time by which all their deadlines have passed. */
      readonly at: number
      /** The jobs keep their errors as `lastError`, and their stacks. */
      readonly keepsErrors?: true
    }
  /** Marks the dead jobs of [from, to) as failed, because their dead letters are late. */
  | { readonly kind: 'fail'; readonly from: number; readonly to: number }
  /** Tells a consume request how many of the consumer's messages retention has deleted, and delivers no messages. */
  | { readonly kind: 'report-skipped'; readonly requestId: string; readonly attempt: number }
  /** Makes a message that the consumer has already received deliverable again, with its attempt count reset. */
  | (Exemption & Prioritised & { readonly kind: 'redrive'; readonly offset: number; readonly key?: number })
  /** Starts to keep outcomes, if the consumer has none yet, and raises `knownFrom`. */
  | { readonly kind: 'track'; readonly knownFrom: number }
  /** Cancels the job at an offset. A blocked message can be found only with its `key`. */
  | (Cancellation & {
      readonly kind: 'cancel'
      readonly offset: number
      readonly key?: number
      /**
       * Only for a job after the cursor, in place of `key`: the attempts that it had in the group from which this
       * group takes over.
       */
      readonly earlier?: Pick<JobOutcome, 'attempts' | 'startedAt' | 'text' | 'worker' | 'progress'>
    })
  | (Exemption & { readonly kind: 'end-backoff'; readonly offset: number })
  /** Removes old outcomes from memory. Only stored logs have it. */
  | { readonly kind: 'evict'; readonly before: number; readonly bytesMax: number }
  /** Makes the consumer keep its outcomes in an `OutcomeLog`. The operations below need one, except `forget`. */
  | { readonly kind: 'open-outcome-log' }
  | { readonly kind: 'expire-outcomes'; readonly state: FinalState; readonly before: OutcomeSequence }
  /** Makes a completed or failed job `unknown`. Only stored logs have it. */
  | { readonly kind: 'drop-outcome'; readonly offset: number }
  /** Sets a mark on a failed job. If the job still has a lease, only the mark `claimed` takes effect. `callId` is for `DiscardCalls`. */
  | {
      readonly kind: 'mark-failure'
      readonly offset: number
      readonly mark: FailureMark
      readonly callId?: number
    }
  /** Discards a completed job. After an ordinary ack, it has no outcome to remove. */
  | {
      readonly kind: 'discard-completed'
      readonly offset: number
      readonly hasOutcome: boolean
      readonly callId?: number
    }
  /** Copies the failure marks of the group from which this group takes over. */
  | { readonly kind: 'inherit-marks'; readonly pages: readonly MarkPage[] }
  /** Forgets the marks of the offsets below `before`. */
  | { readonly kind: 'forget-marks'; readonly before: number }
  /** Makes an `unknown` job failed, because its dead letter is stored. */
  | ({ readonly kind: 'restore-failure' } & Pick<
      JobOutcome,
      'offset' | 'at' | 'timestamp' | 'attempts' | 'startedAt' | 'text' | 'lastError'
    >)
  /** Forgets the cancellations of the offsets below `before`. */
  | { readonly kind: 'forget-cancelled'; readonly before: number }
  /** Forgets the leases that a seek has revoked, if they have expired by `at`, which is the leader's time. */
  | { readonly kind: 'forget-revoked'; readonly at: number }
  /** Deletes the cursor and leases of a deregistered consumer. */
  | { readonly kind: 'forget' }
)
