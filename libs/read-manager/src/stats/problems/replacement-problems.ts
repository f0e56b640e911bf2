import { type ConsumerInfo, isPartlyReplaced, type MetadataState } from '@sluice/metadata'
import type { Problem } from './problem.js'

/** Reports a paused group with jobs that no other group runs in its place. */
export function replacementProblem(
  state: MetadataState,
  consumer: ConsumerInfo | undefined,
): Problem | undefined {
  if (consumer?.isPaused !== true || consumer.leases === undefined) return undefined
  const finding = findingOf(state, consumer)
  return (
    finding && {
      kind: 'replacement_incomplete',
      severity: 'warning',
      ...finding,
      group: consumer.groupName!,
      topic: consumer.topic,
    }
  )
}

function findingOf(
  state: MetadataState,
  consumer: ConsumerInfo,
): Pick<Problem, 'summary' | 'detail'> | undefined {
  const { topic, takeoverAttemptAt, takers } = consumer
  const name = consumer.groupName!
  if (isPartlyReplaced(state, consumer))
    return {
      summary: `Group ${name} in ${topic} is only partly replaced`,
      detail: `It is paused, and keeps the jobs of ${topic} that no new group's filter matches. "sluice group describe ${name}" counts them. Start another group from it with a filter for the rest, or delete it.`,
    }
  const successors = state.successorsOf(consumer)
  if (successors.some(({ groupName }) => groupName !== undefined)) return undefined
  const force = successors.length > 0 ? ' --force' : ''
  const detail = `No group runs its jobs in ${topic}. Start the new group's worker, or run "sluice group resume ${name} --topic ${topic}${force}".`
  if (successors.length > 0 || takeoverAttemptAt !== undefined)
    return { summary: `Group ${name} in ${topic} is paused for a replacement that has not finished`, detail }
  if (takers !== undefined)
    return { summary: `Group ${name} in ${topic} is paused, and its replacement was deleted`, detail }
  return undefined
}
