import type { ConsumerInfo, MetadataState } from '@sluice/metadata'

/** Maximum number of live standalone consumers whose lag is measured. */
const LIVE_STANDALONE_MAX = 10_000

/** Returns the ids of the consumers whose lag the metrics include, by topic. */
export function surveyedConsumers(state: MetadataState): ReadonlyMap<string, readonly number[]> {
  const byTopic = new Map<string, number[]>()
  const add = ({ id, topic }: ConsumerInfo): void => {
    const ids = byTopic.get(topic) ?? []
    byTopic.set(topic, ids)
    ids.push(id)
  }
  for (const group of state.groupConsumers()) add(group)
  // A consumer that has crashed must still be able to trigger the lag alert.
  for (const id of state.recentlyDeadConsumers) add(state.consumer(id)!)
  let count = 0
  for (const id of state.aliveIds('consumer')) {
    const consumer = state.consumer(id)!
    if (consumer.groupName !== undefined) continue
    if (++count > LIVE_STANDALONE_MAX) break
    add(consumer)
  }
  return byTopic
}

/** Orders consumers for a limited number of time series, lowest first: groups before others, then live before dead. */
export function seriesRank(state: MetadataState, id: number): number {
  const isGroup = state.consumer(id)?.groupName !== undefined
  return (isGroup ? 0 : 2) + (state.aliveIds('consumer').has(id) ? 0 : 1)
}
