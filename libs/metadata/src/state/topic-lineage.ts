import type { MetadataState } from './metadata-state.js'

/** Returns a string that changes whenever the topic's offsets may be reused: after a deletion, a restore or a forced recovery. */
export function topicLineageOf(
  state: Pick<MetadataState, 'topic' | 'clusterId' | 'recoveries'>,
  topic: string,
): string {
  return [state.topic(topic)?.createdAt, state.clusterId, state.recoveries().at(-1)?.at ?? 0].join('/')
}
