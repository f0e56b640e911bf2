import { Finding } from './journal.js'
import { type Expectation, EXPECTATIONS, type Group, matches, type Message, type Topic } from './ledger.js'
import type { TopicView } from './observation.js'

/**
 * Returns the model of a topic after a restore. What stayed the same throughout the backup must be restored exactly.
 * @param versions the model at the start of the backup, and after each step during it
 * @param rows the groups of the restored topic
 */
export function restoredTopic(versions: readonly Topic[], rows: TopicView['groups']): Topic {
  const [first, last] = [versions[0]!, versions.at(-1)!]
  const rowOf = ({ id }: Pick<Group, 'id'>): TopicView['groups'][number] | undefined =>
    rows.find((row) => row.consumer_id === id)
  const lost = first.groups.find(
    (group) => rowOf(group) === undefined && last.groups.some(({ id }) => id === group.id),
  )
  if (lost !== undefined)
    throw new Finding('job-lost', { topic: first.name }, `the restore lost group ${lost.name}`)
  const messages = last.messages.map((latest) => restoredMessage(versions, latest))
  const groups = rows.map(({ consumer_id: id }): Group => {
    const group = versions.flatMap((version) => version.groups).find((one) => one.id === id)!
    const lineage = [group, ...group.predecessors]
    // Before a replacement, the predecessor had the group's jobs.
    const history = versions.map(
      (version) => lineage.flatMap((one) => version.groups.filter((other) => other.id === one.id))[0],
    )
    const resumed = group.predecessors.findIndex((old) => rowOf(old)?.paused === false)
    return {
      ...group,
      // The backup may have captured a replacement in progress.
      mayResume: rowOf(group)!.paused,
      predecessors: resumed < 0 ? group.predecessors : group.predecessors.slice(0, resumed),
      jobs: new Map(
        messages.map((message) => [
          message.name,
          matches(group, message)
            ? common(history.map((one) => one?.jobs.get(message.name) ?? 'uncertain'))
            : (group.jobs.get(message.name) ?? 'left'),
        ]),
      ),
      letters: new Set(
        [...group.letters].filter((name) => history.every((one) => one?.letters.has(name) === true)),
      ),
    }
  })
  const releasable = messages.filter(({ position, fate }) => position === undefined && fate !== 'withdrawn')
  return {
    ...last,
    messages,
    groups,
    repeatable: new Set([...last.repeatable, ...releasable.map(({ id }) => id)]),
  }
}

/** The backup may or may not contain a retry, a move or a withdrawal that happened during it. */
function restoredMessage(versions: readonly Topic[], latest: Message): Message {
  const history = versions.map(({ messages }) => messages.find(({ name }) => name === latest.name))
  const [original] = history
  const merged: Message = {
    ...latest,
    mayHaveUnknownLease: true,
    dueAt: Math.min(...history.map((one) => one?.dueAt ?? Infinity)),
  }
  if (original === undefined) return { ...merged, position: undefined, fate: 'uncertain' }
  const { position, fate } = original
  return { ...merged, position, fate: position === undefined && fate !== latest.fate ? 'uncertain' : fate }
}

function common(history: readonly Expectation[]): Expectation {
  if (new Set(history).size === 1) return history[0]!
  return history.every((expected) => EXPECTATIONS[expected].isOwed) ? 'open' : 'uncertain'
}
