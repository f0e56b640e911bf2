import { expectationOf, EXPECTATIONS, familyOf, type Group, type Message, releaseLetter } from '../ledger.js'
import type { Letter, TopicView } from '../observation.js'
import type { Swarm } from '../swarm.js'
import { earliestExpiryOf } from './deadlines.js'

/** Records the expired jobs that `expired_retention_ms` has deleted. A failure that was seen is never one of them. */
export function recordExpiredLetters({ journal }: Swarm, view: TopicView): void {
  const { topic } = view
  const late = topic.messages.filter((message) => earliestExpiryOf(topic, message) <= Date.now())
  for (const group of topic.groups)
    for (const message of late) {
      const { name } = message
      const letters = lettersOfJob(view, group, message)
      const hasFailed = expectationOf(group, message) === 'failed'
      if (!hasFailed) group.lateFailures?.delete(name)
      else if (letters.some(({ hasExpired }) => !hasExpired)) (group.lateFailures ??= new Set()).add(name)
      if (letters.length > 0 || group.lateFailures?.has(name) === true || !deletesExpired(view, group))
        continue
      if (group.letters.has(name)) releaseLetter(topic, group, message)
      const { state = 'unknown' } = view.statuses.get(group)?.get(message) ?? {}
      if (state !== 'unknown' || !EXPECTATIONS[expectationOf(group, message)].isOwed) continue
      if (message.position === undefined) continue
      group.jobs.set(name, 'uncertain')
      journal.add({ topic: topic.name, message: name }, `has expired, and left ${group.name}`)
    }
}

export function deletesExpired({ topic, groups }: TopicView, group: Group): boolean {
  const ids = familyOf(topic, group.id).map(({ id }) => id)
  return groups.some(
    (row) => ids.includes(row.consumer_id) && row.settings.expired_retention_ms !== undefined,
  )
}

/** Returns true if a message's unfinished jobs have all expired, so that a work queue may delete it. */
export function hasOnlyExpiredJobs(view: TopicView, message: Message): boolean {
  // Without a position, the test cannot find its dead letters.
  if (message.position === undefined)
    return !view.topic.repeatable.has(message.id) && earliestExpiryOf(view.topic, message) <= Date.now()
  const owed = view.topic.groups.filter((group) => EXPECTATIONS[expectationOf(group, message)].isOwed)
  const hasExpiredIn = (group: Group): boolean => {
    const letters = lettersOfJob(view, group, message)
    return letters.length > 0 && letters.every(({ hasExpired }) => hasExpired)
  }
  return owed.length > 0 && owed.every(hasExpiredIn)
}

function lettersOfJob({ topic, letters }: TopicView, group: Group, message: Message): readonly Letter[] {
  return letters.filter((one) => one.message === message && familyOf(topic, one.consumerId).includes(group))
}
