import { DEAD_LETTER_HEADERS } from '@sluice/domain'
import {
  expiredRetentionMsOf,
  failureRetentionMsOf,
  hasRetention,
  type MetadataState,
  ownersOf,
} from '@sluice/metadata'
import type { ExpiredLetters } from '../dead-letter-owners.js'
import { namesText } from './affected-topics.js'
import { counted, durationText, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

/** How long a new dead letter is reported. */
const RECENT_MS = 3_600_000
const LISTED_GROUPS_MAX = 10
/** Expiry is routine, so its dead letters are reported only once they add up. */
const EXPIRED_MIN = { count: 1000, bytes: 64 * 1024 * 1024 }
/** The error text is no evidence of an expiry, because a handler can fail with `expired` too. */
const NOT_EXPIRED = JSON.stringify({ headers: { [DEAD_LETTER_HEADERS.expiredAt]: { not: { prefix: '' } } } })

/** Reports a dead-letter topic that has recently received a message which is still in it. Expired jobs do not count. */
export function deadLetterProblem(letters: {
  readonly topic: string
  readonly count: number
  readonly newestAgeMs: number
  /** The groups that are known to have failures in the topic. */
  readonly groups: NonNullable<Problem['failed_in']>
  readonly expiredCount?: number
  /** The part of `count` that has not been read yet. */
  readonly unreadCount?: number
}): Problem | undefined {
  const { topic, count, newestAgeMs, groups, expiredCount = 0, unreadCount = 0 } = letters
  if (count <= 0 || newestAgeMs >= RECENT_MS) return undefined
  const names = groups.map((one) => `${one.group} in ${one.topic}`)
  const origin =
    groups.length === 1
      ? `Group ${names[0]!}`
      : groups.length > 1
        ? `Groups ${namesText(names)}`
        : 'A consumer'
  const evidence =
    expiredCount > 0 && unreadCount > 0
      ? `${counted(unreadCount, 'of them has', 'of them have')} not been examined yet, and may have expired too.`
      : `${origin} could not process ${count === 1 ? 'a message' : 'messages'}, most recently ${durationText(newestAgeMs)} ago.`
  const remedy =
    expiredCount === 0
      ? 'Fix the cause of the error, then redrive or discard the dead letters.'
      : `Fix the cause of each error, then retry only the jobs that did not expire. Consume ${topic} with the filter ${NOT_EXPIRED}, and redrive each dead letter by its offset.`
  const rest = expiredCount === 0 ? '' : `, besides ${counted(expiredCount, 'expired job', 'expired jobs')}`
  return {
    kind: 'dead_letters',
    severity: 'warning',
    summary: `${topic} has ${counted(count, 'dead letter', 'dead letters')}${rest}`,
    detail: `${evidence} ${remedy}`,
    topic,
    ...(groups.length > 0 && { failed_in: groups.slice(0, LISTED_GROUPS_MAX) }),
  }
}

/** Reports the dead letters of expired jobs that no retention will delete. */
export function expiredLetterProblem(
  state: MetadataState,
  topic: string,
  letters: readonly ExpiredLetters[],
): Problem | undefined {
  const info = state.topic(topic)
  if (hasRetention(info?.settings ?? {})) return undefined
  const kept = letters.filter(
    (one) =>
      (expiredRetentionMsOf(state, one) ?? (info && failureRetentionMsOf(state, one, info))) === undefined,
  )
  const count = kept.reduce((sum, one) => sum + one.count, 0)
  const bytes = kept.reduce((sum, one) => sum + one.bytes, 0)
  if (count < EXPIRED_MIN.count && bytes < EXPIRED_MIN.bytes) return undefined
  const largest = kept.reduce((most, one) => (one.bytes > most.bytes ? one : most))
  const group = ownersOf(state, largest.topic, largest.consumerId).running.find(
    ({ leases }) => leases?.expiredRetentionMs === undefined,
  )?.groupName
  const remedy =
    group === undefined
      ? `They belong to no group, so only a retention of ${topic} can delete them, together with its other dead letters.`
      : `To delete them after a day, and keep all other dead letters, run "sluice group alter ${group} --topic ${largest.topic} --expired-retention 1d".`
  return {
    kind: 'expired_letters',
    severity: 'warning',
    summary: `${topic} keeps the dead letters of ${counted(count, 'expired job', 'expired jobs')} forever`,
    detail: `They use about ${numberText(Math.ceil(bytes / 2 ** 20))} MiB, and need no retry. ${remedy}`,
    topic,
  }
}
