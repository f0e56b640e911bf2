import type { ConsumerInfo, MetadataState } from '@sluice/metadata'
import type { Warnings } from './kafka-namesakes.js'

/** The most topics that one warning names. */
const NAMED_MAX = 10

/**
 * Returns a warning if a group is paused in topics in which no request has paused it.
 * @param groups the consumers of one group name
 */
export function inheritedPauseWarnings(state: MetadataState, groups: readonly ConsumerInfo[]): Warnings {
  const paused = groups.filter(({ pauseSources }) => pauseSources !== undefined)
  const [first] = paused
  if (first === undefined) return []
  const sources = first.pauseSources!.flatMap((id) => state.consumer(id) ?? [])
  const command = `sluice group resume ${first.groupName!} --topic ${paused.length === 1 ? first.topic : '<topic>'}`
  const message = `Group ${first.groupName!} starts paused in ${topicsText(paused)}, until it is resumed in ${topicsText(sources)}. To run these jobs now, use queue.resume() or "${command}".`
  return [{ code: 'PAUSE_INHERITED', message }]
}

function topicsText(groups: readonly ConsumerInfo[]): string {
  const names = groups.slice(0, NAMED_MAX).map(({ topic }) => topic)
  return `${names.join(', ')}${groups.length > NAMED_MAX ? ` and ${groups.length - NAMED_MAX} more topics` : ''}`
}
