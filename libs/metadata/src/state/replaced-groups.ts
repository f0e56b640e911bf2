import { BrokerError, filtersCover } from '@sluice/domain'
import type { ConsumerInfo } from '../entities/entities.js'
import type { MetadataState } from './metadata-state.js'
import { type Share, sharesAmong } from './takeovers.js'

type Groups = Pick<MetadataState, 'consumer' | 'successorsOf'>

/** Returns true if another group has taken over the consumer's jobs, or is doing so. */
export function isReplaced(state: Groups, consumerId: number): boolean {
  const consumer = state.consumer(consumerId)
  return consumer?.isPaused === true && state.successorsOf(consumer).length > 0
}

/** For a seek, which would replay nothing, and drop results that the new group reports. @throws BrokerError GROUP_MISMATCH */
export function checkNotReplaced(state: Groups, consumerId: number): void {
  if (isReplaced(state, consumerId))
    throw new BrokerError(
      'GROUP_MISMATCH',
      `Another group takes over the jobs of group ${state.consumer(consumerId)!.groupName!}. Seek the new group once it has started, or resume the old one first.`,
      { outcome: 'no' },
    )
}

/** Returns none unless the group has been replaced. */
export function sharesOf(state: Groups, consumer: ConsumerInfo): readonly Share[] {
  return consumer.isPaused === true ? sharesAmong(state.successorsOf(consumer), consumer.id) : []
}

/** Returns true if a group has been replaced by groups whose filters do not match all of its messages. */
export function isPartlyReplaced(state: Groups, consumer: ConsumerInfo): boolean {
  return leavesRest(sharesOf(state, consumer), consumer)
}

/** Like `isPartlyReplaced`, but also after the narrower groups have been deleted. */
export function mayHaveLeftJobs(state: Groups, consumer: ConsumerInfo): boolean {
  const shares = sharesOf(state, consumer)
  return leavesRest(shares.length > 0 ? shares : (consumer.takers ?? []), consumer)
}

function leavesRest(shares: readonly Partial<Pick<Share, 'filter'>>[], { leases }: ConsumerInfo): boolean {
  return shares.length > 0 && !filtersCover([...new Set(shares.map(({ filter }) => filter))], leases?.filter)
}

/** Returns the consumer id that a name refers to, also if the group was replaced and then deleted. */
export function consumerIdOfGroup(state: MetadataState, topic: string, name: string): number | undefined {
  return (
    state.consumerOfGroup(topic, name) ??
    state.successorOf(topic, name)?.predecessors!.find(({ groupName }) => groupName === name)
  )?.id
}

/**
 * Returns the existing consumers that have a group's jobs, each list newest first. `running` is the group itself, or its
 * successors that have not been replaced. `replaced` keep the jobs that narrower filters have left behind.
 * @param group a consumer id, or a group name
 */
export function ownersOf(
  state: MetadataState,
  topic: string,
  group: number | string,
): Readonly<Record<'running' | 'replaced', readonly ConsumerInfo[]>> {
  const id = typeof group === 'number' ? group : consumerIdOfGroup(state, topic, group)
  if (id === undefined) return { running: [], replaced: [] }
  const own = state.consumer(id)
  if (own !== undefined && own.isPaused !== true) return { running: [own], replaced: [] }
  const members = state.successorsOf({ topic, id }).filter(({ groupName }) => groupName !== undefined)
  if (own !== undefined) members.push(own)
  const replacedIds = new Set(members.flatMap(({ predecessors = [] }) => predecessors.map((one) => one.id)))
  const hasFilters = members.some(({ leases, predecessors = [] }) =>
    [leases, ...predecessors].some((one) => typeof one?.filter === 'string'),
  )
  return {
    running: members.filter((one) => !replacedIds.has(one.id)),
    replaced: members.filter((one) => hasFilters && leavesRest(sharesAmong(members, one.id), one)),
  }
}
