import { hadFeature, type LeaseTerms, type OptionalFilter } from '@sluice/domain'
import type { ConsumerInfo, Predecessor } from '../entities/entities.js'
import type { TopicActors } from './topic-actors.js'

type Consumers = Pick<TopicActors<ConsumerInfo>, 'get' | 'of'>

/** Per group. A read manager rejects a takeover that would forget the oldest one. */
export const PREDECESSORS_MAX = 256

export function predecessorsAfter(
  { id, groupName, predecessors = [] }: ConsumerInfo,
  featureLevel: number,
): readonly Predecessor[] {
  const countMax = hadFeature(featureLevel, 'groupSplits') ? PREDECESSORS_MAX : 16
  return [{ id, groupName: groupName! }, ...predecessors].slice(0, countMax)
}

/** The share of a group's jobs that a successor has, directly or through the groups between them. */
export interface Share {
  readonly successor: ConsumerInfo
  /** The filter of the group that took over directly. */
  readonly filter: OptionalFilter
}

/** @param candidates include all successors of the group */
export function sharesAmong(candidates: readonly ConsumerInfo[], id: number): readonly Share[] {
  return candidates.flatMap((successor): Share[] => {
    const { groupName, predecessors = [], leases } = successor
    const depth = predecessors.findIndex((one) => one.id === id)
    if (groupName === undefined || depth < 0) return []
    for (const between of predecessors.slice(0, depth).reverse()) {
      if (between.filter !== undefined) return [{ successor, filter: between.filter ?? undefined }]
      const existing = candidates.find((one) => one.id === between.id)
      if (existing !== undefined) return [{ successor, filter: existing.leases?.filter }]
    }
    return [{ successor, filter: leases?.filter }]
  })
}

/** Returns the ids of a consumer and of the groups that it has replaced, including deleted ones. */
export function lineageOf({ id, predecessors = [] }: ConsumerInfo): readonly number[] {
  return [id, ...predecessors.map((one) => one.id)]
}

/** Returns true if the consumer has this id, or has replaced the group that had it. */
export function isOrReplaces({ id, predecessors = [] }: ConsumerInfo, consumerId: number): boolean {
  return id === consumerId || predecessors.some((one) => one.id === consumerId)
}

/**
 * Returns the consumers that have taken over a group or are doing so, newest first. It scans the topic's consumers.
 * @param group a consumer id, or a group name
 */
export function successorsOf(
  consumers: Consumers,
  topic: string,
  group: number | string,
): readonly ConsumerInfo[] {
  const successors: ConsumerInfo[] = []
  for (const id of consumers.of(topic)) {
    const consumer = consumers.get(id)!
    if (consumer.predecessors?.some((one) => one.id === group || one.groupName === group) === true)
      successors.push(consumer)
  }
  return successors.sort((a, b) => b.id - a.id)
}

/** Returns the newest group that has taken over jobs of this one. */
export function successorOf(
  consumers: Consumers,
  topic: string,
  group: number | string,
): ConsumerInfo | undefined {
  return successorsOf(consumers, topic, group).find(({ groupName }) => groupName !== undefined)
}

/** Returns `undefined` during a takeover, in which a leader must not file the consumer's new messages. */
export function activeTermsOf(consumer: ConsumerInfo | undefined): LeaseTerms | undefined {
  return consumer?.start === 'group' && consumer.groupName === undefined ? undefined : consumer?.leases
}
