import { Finding, type Subject } from '../journal.js'
import {
  currentGroups,
  expectationOf,
  EXPECTATIONS,
  type Group,
  idsOfName,
  matches,
  type Message,
  messageAt,
  ownerOf,
  type Position,
  rivalsOf,
  type Topic,
} from '../ledger.js'
import type { TopicView } from '../observation.js'
import type { Swarm } from '../swarm.js'
import { isOverdue, latestStartOf } from './deadlines.js'

const WINDOW_MS_DEFAULT = 600_000

/**
 * Checks a message that was dropped as a duplicate: an earlier one must hold its key, and a unique job must still be able to run.
 * @param earlier the messages with its dedup key
 */
export function checkDuplicate(
  swarm: Swarm,
  topic: Topic,
  { id, fields }: Pick<Message, 'id' | 'fields'>,
  earlier: readonly Message[],
  sentAt: number,
): void {
  const subjectOf = (messages: readonly Message[]): Subject => ({
    topic: topic.name,
    message: messages.at(-1)?.name,
  })
  const until = fields['dedup_until']
  if (until === 'removed') for (const message of earlier) message.mayKeepKey = true
  const isKept = (message: Message): boolean =>
    until !== 'finished' && (message.fields['dedup_until'] === 'removed' || message.mayKeepKey === true)
  const holders = earlier.filter((message) => mayHoldKey(topic, message, sentAt, isKept(message)))
  if (holders.length === 0)
    throw new Finding(
      'false-duplicate',
      subjectOf(earlier),
      `${id} was dropped, but no job of ${topic.name} holds its dedup key`,
    )
  const canNeverRun = (message: Message): boolean =>
    'dedup_until' in message.fields &&
    !isKept(message) &&
    isOverdue(swarm, message, latestStartOf(topic, message), Math.max(sentAt, message.dueAt))
  if (holders.every(canNeverRun))
    throw new Finding(
      'overdue-original',
      subjectOf(holders),
      `${id} was dropped as the duplicate of a job that is past its deadline`,
    )
}

/** Checks a schedule's run that was dropped because of `overlap: skip`. */
export function checkSkippedRun(
  swarm: Swarm,
  { topic, statuses }: TopicView,
  position: Omit<Position, 'timestamp'>,
  sentAt: number,
): void {
  const previous = messageAt(topic, position)
  if (previous === undefined) return
  const deadlines = [...statuses.values()].map((jobs) => jobs.get(previous)?.expires_at ?? Infinity)
  if (isOverdue(swarm, previous, Math.min(...deadlines), sentAt))
    throw new Finding(
      'overdue-original',
      { topic: topic.name, message: previous.name },
      'a run was skipped because of a tick that is past its deadline',
    )
}

/**
 * Returns whether an earlier message may still have held a dedup key at this time, whatever its deadline.
 * @param isKept a completed or failed job holds the key too
 */
function mayHoldKey(topic: Topic, message: Message, at: number, isKept: boolean): boolean {
  const { fields, position, fate } = message
  if (fate === 'withdrawn') return false
  if (position === undefined || fate === 'uncertain') return true
  // A republished dead letter holds its key for the window.
  if (!('dedup_until' in fields) || message.name !== message.id) {
    if (at <= position.seenAt + WINDOW_MS_DEFAULT) return true
    if (!('dedup_until' in fields)) return false
  }
  const name = fields['dedup_group'] as string | undefined
  const named = ownerOf(topic, name ?? 'workers', message)
  if (name !== undefined && named === undefined) return true
  // The key follows a replaced group's successor, also if a new group reuses the name.
  const successors = idsOfName(topic, name)
    .filter((id) => id >= (message.dedupGroupId ?? 0))
    .map((id) => ownerOf(topic, id, message))
  return [named, ...successors].some((group) => mayHoldIn(topic, message, group, isKept))
}

function mayHoldIn(topic: Topic, message: Message, named: Group | undefined, isKept: boolean): boolean {
  // A job that was left behind keeps its key, unless a running group matches it.
  const others = currentGroups(topic).some((group) => matches(group, message))
    ? currentGroups(topic)
    : topic.groups
  const awaited =
    named !== undefined && currentGroups(topic).includes(named) && matches(named, message)
      ? [named, ...rivalsOf(topic, named, message)]
      : others
  // A job keeps the status that it had in a replaced group.
  const replaced = topic.groups.filter((group) => !currentGroups(topic).includes(group))
  const expectations = awaited.map((group) => expectationOf(group, message))
  const hasFinished = (group: Group): boolean =>
    ['completed', 'failed'].includes(expectationOf(group, message))
  if (isKept && [...awaited, ...replaced].some(hasFinished)) return true
  return (
    expectations.length === 0 ||
    expectations.some(
      (expected) => ['left', 'cancelling'].includes(expected) || EXPECTATIONS[expected].mayRun,
    )
  )
}
