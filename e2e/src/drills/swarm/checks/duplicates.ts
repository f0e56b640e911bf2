import {
  currentGroups,
  expectationOf,
  EXPECTATIONS,
  type Group,
  idsOfName,
  matches,
  type Message,
  ownerOf,
  rivalsOf,
  type Topic,
} from '../ledger.js'

const WINDOW_MS_DEFAULT = 600_000

/** Returns whether an earlier message may still have held a dedup key at this time. */
export function mayHoldKey(topic: Topic, message: Message, at: number): boolean {
  const { fields, position, fate } = message
  if (fate === 'withdrawn') return false
  if (position === undefined || fate === 'uncertain') return true
  // A republished dead letter holds its key for the window.
  if (fields['dedup_until'] !== 'finished' || message.name !== message.id) {
    if (at <= position.seenAt + WINDOW_MS_DEFAULT) return true
    if (fields['dedup_until'] !== 'finished') return false
  }
  const name = fields['dedup_group'] as string | undefined
  const named = ownerOf(topic, name ?? 'workers', message)
  if (name !== undefined && named === undefined) return true
  // The key follows a replaced group's successor, also if a new group reuses the name.
  const successors = idsOfName(topic, name)
    .filter((id) => id >= (message.dedupGroupId ?? 0))
    .map((id) => ownerOf(topic, id, message))
  return [named, ...successors].some((group) => mayBeUnfinished(topic, message, group))
}

function mayBeUnfinished(topic: Topic, message: Message, named: Group | undefined): boolean {
  // A job that was left behind keeps its key, unless a running group matches it.
  const others = currentGroups(topic).some((group) => matches(group, message))
    ? currentGroups(topic)
    : topic.groups
  const awaited =
    named !== undefined && currentGroups(topic).includes(named) && matches(named, message)
      ? [named, ...rivalsOf(topic, named, message)]
      : others
  const expectations = awaited.map((group) => expectationOf(group, message))
  return (
    expectations.length === 0 ||
    expectations.some(
      (expected) => ['left', 'cancelling'].includes(expected) || EXPECTATIONS[expected].mayRun,
    )
  )
}
