import { delay } from '@sluice/foundation'
import { Finding } from '../journal.js'
import {
  type Expectation,
  expectationOf,
  EXPECTATIONS,
  type Group,
  type Message,
  ownerOf,
  type Topic,
} from '../ledger.js'
import { hasLetter, observe, type Status, type TopicView } from '../observation.js'
import type { Swarm } from '../swarm.js'
import { earliestExpiryOf } from './deadlines.js'
import { hasOnlyExpiredJobs, recordExpiredLetters } from './expired-jobs.js'

/** A job's state and its dead letter agree within about ten seconds. */
const GRACE_STEPS_MS = [200, 2000, 10_000]

const PERMITTED_STATES: Readonly<Partial<Record<Expectation, readonly Status['state'][]>>> = {
  open: ['waiting', 'active', 'retrying'],
  failed: ['failed'],
  replayed: ['waiting', 'active', 'retrying'],
  completed: ['completed', 'unknown'],
  cancelling: ['cancelling', 'cancelled', 'unknown'],
  cancelled: ['cancelled', 'unknown'],
  discarded: ['unknown'],
  // A replaced group keeps its completions, also if its successor replays and then skips them.
  skipped: ['unknown', 'completed'],
  filtered: ['unknown'],
}

/** Checks that every job is finished for a known reason, or else runnable or retriable. Returns what it observed. */
export async function accountForJobs(swarm: Swarm): Promise<readonly TopicView[]> {
  for (let attempt = 0; ; attempt++) {
    const views = await observe(swarm)
    for (const view of views) {
      recordExpiredLetters(swarm, view)
      recordExpiry(swarm, view)
    }
    const [finding] = views.flatMap((view) =>
      view.topic.groups.flatMap((group) =>
        view.topic.messages.flatMap((message) => checkJob(view, group, message) ?? []),
      ),
    )
    if (finding === undefined) return views
    if (attempt === GRACE_STEPS_MS.length) throw finding
    await delay(GRACE_STEPS_MS[attempt]!)
  }
}

export function isOwed(group: Group, message: Message): boolean {
  return message.fate !== 'expired' && EXPECTATIONS[expectationOf(group, message)].isOwed
}

export function jobFinding(check: string, group: Group, message: Message, problem: string): Finding {
  return new Finding(
    check,
    { topic: group.topic, message: message.name },
    `${message.name} should be ${expectationOf(group, message)} in group ${group.name} of ${group.topic}, but ${problem}`,
  )
}

function checkJob(view: TopicView, group: Group, message: Message): Finding | undefined {
  // A replaced group has only the jobs that were left behind.
  if (ownerOf(view.topic, group.id, message) !== group) return undefined
  const expected = expectationOf(group, message)
  const { state, error, expires_at: expiresAt = Infinity } = view.statuses.get(group)?.get(message) ?? {}
  if (
    state === 'failed' &&
    error === 'expired' &&
    view.stored.has(message) &&
    Math.max(expiresAt, earliestExpiryOf(view.topic, message)) > Date.now()
  )
    return jobFinding('job-state', group, message, 'it has expired before its deadline')
  if (isOwed(group, message) && !isPresent(view, message))
    return jobFinding('job-lost', group, message, 'its message is deleted')
  if (
    state !== undefined &&
    message.fate !== 'expired' &&
    PERMITTED_STATES[expected]?.includes(state) === false &&
    !(
      expected === 'discarded' &&
      state === 'completed' &&
      mayHaveCompletedEarlier(view.topic, group, message)
    )
  )
    return jobFinding(isOwed(group, message) ? 'job-lost' : 'job-state', group, message, `it is ${state}`)
  if (group.letters.has(message.name) && !hasLetter(view, group, message))
    return jobFinding('letter-lost', group, message, 'its dead letter is deleted')
  if (view.stored.has(message) && hasStaleLetter(view, group, message))
    return jobFinding('letter-stale', group, message, 'it keeps the dead letter of an earlier failure')
  return undefined
}

/** A replaced group's completion shows again once its successor has discarded the failure of a replay. */
function mayHaveCompletedEarlier({ groups }: Topic, { predecessors }: Group, message: Message): boolean {
  return groups.some(
    (earlier) =>
      predecessors.some(({ id }) => id === earlier.id) &&
      ['completed', 'uncertain'].includes(expectationOf(earlier, message)),
  )
}

function hasStaleLetter({ topic, letters }: TopicView, group: Group, message: Message): boolean {
  const own = letters.filter(
    (letter) => letter.message === message && ownerOf(topic, letter.consumerId) === group,
  )
  return (
    new Set(own.map(({ deliveredAt }) => deliveredAt)).size >
    (expectationOf(group, message) === 'completed' ? 0 : 1)
  )
}

function isPresent({ stored, delayed }: TopicView, message: Message): boolean {
  return message.position === undefined ? delayed.has(message.id) : stored.has(message)
}

function recordExpiry({ journal }: Swarm, view: TopicView): void {
  const { topic } = view
  for (const message of topic.messages) {
    if (message.fate === 'expired' || message.fate === 'withdrawn') continue
    if (
      isPresent(view, message) ||
      !(mayExpire(topic, message) || mayHavePassedUnseen(topic, message) || hasOnlyExpiredJobs(view, message))
    )
      continue
    message.fate = 'expired'
    journal.add(
      { topic: topic.name, message: message.name },
      'is deleted, as the settings of the topic permit',
    )
  }
}

/** A work queue can delete a message that no group needs before the test has seen its position. */
function mayHavePassedUnseen({ groups }: Topic, message: Message): boolean {
  return (
    message.position === undefined &&
    message.dueAt <= Date.now() &&
    !groups.some((group) => isOwed(group, message))
  )
}

/** The documented rules that delete an unfinished message. `retention_acked_ms` is not one of them. */
function mayExpire({ settings, messages, hiddenCount }: Topic, message: Message): boolean {
  const { position, key, dueAt, fields } = message
  if (dueAt > Date.now()) return false
  const later = messages.filter(
    (other) =>
      other !== message &&
      (position === undefined || other.position === undefined
        ? other.dueAt <= Date.now()
        : other.position.partition === position.partition && other.position.offset > position.offset),
  )
  const isSuperseded =
    key !== undefined && (fields['tombstone'] === true || later.some((other) => other.key === key))
  return (
    Date.now() - dueAt >= Number(settings['retention_ms'] ?? Infinity) ||
    later.length + hiddenCount >= Number(settings['retention_messages'] ?? Infinity) ||
    ('retention_bytes' in settings && later.length + hiddenCount > 0) ||
    ('compacted' in settings && isSuperseded)
  )
}
