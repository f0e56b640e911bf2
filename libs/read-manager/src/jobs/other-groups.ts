import type { MetadataFollower, PartitionClient } from '@sluice/broker-client'
import type { CancelForGroupCall, JobView } from '@sluice/contracts'
import {
  cancelledAtFor,
  type CancelledFor,
  type FilteredFields,
  type FilterJson,
  FilterMatcher,
} from '@sluice/domain'
import { endedWithin } from '@sluice/foundation'
import { lineageOf, mayHaveLeftJobs, type MetadataState } from '@sluice/metadata'
import { type JobOwner, lineageOfAll } from './job-owners.js'

/**
 * The timeout for refreshing the metadata and finding the other consumers. It is short, because a cancellation must
 * stay available without a metadata leader.
 */
export const REFRESH_MS = 1000

type CancelledMessage = FilteredFields & { readonly cancelledFor?: CancelledFor | undefined }

/** A consumer or Kafka group that would receive a topic's delayed messages. */
export interface Reader {
  readonly group: string | undefined
  readonly filter?: FilterJson | undefined
  /** The consumer ids whose cancellations of delayed jobs apply to this reader. Only a group with jobs has them. */
  readonly lineage?: readonly number[] | undefined
}

export interface ReaderParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh'>
  readonly partitions: Pick<PartitionClient, 'kafkaReaders'>
  readonly timeoutMs: number
}

/** Stands for any consumer, including later ones, so that no message is removed. */
export const ANY_READER: Reader = { group: undefined }

/** Names the other groups that would have received a delayed message that a group has cancelled. */
export async function otherGroupsField(
  metadata: Pick<MetadataFollower, 'state' | 'refresh'>,
  owners: readonly JobOwner[],
  message: CancelledMessage,
): Promise<Pick<JobView, 'other_groups'>> {
  await endedWithin([metadata.refresh()], REFRESH_MS)
  const names = otherReaders(metadata.state, owners).flatMap(({ group, filter, lineage }) => {
    if (group === undefined) return []
    const matcher = filter && new FilterMatcher(filter)
    const isReceived =
      matcher?.matches(message) !== false && cancelledAtFor(message.cancelledFor, lineage) === undefined
    return isReceived ? group : []
  })
  return names.length === 0 ? {} : { other_groups: names.sort() }
}

/**
 * Returns the topic's consumers, apart from the owners, their pending successors and the replaced groups. It also omits
 * ephemeral ones, because watching a topic must not keep a cancelled message, or its dedup key.
 */
export function otherReaders(state: MetadataState, owners: readonly JobOwner[]): readonly Reader[] {
  const { topic } = owners[0]!.consumer
  const ownIds = new Set<number>(owners.map(({ consumer }) => consumer.id))
  return [...state.consumersOf(topic)].flatMap((id) => {
    const consumer = state.consumer(id)!
    const { groupName: group, leases, predecessors = [] } = consumer
    const isPending = group === undefined && predecessors.some((one) => ownIds.has(one.id))
    return ownIds.has(id) ||
      isPending ||
      consumer.isEphemeral === true ||
      state.successorOf(topic, id) !== undefined
      ? []
      : { group, filter: leases?.filter, lineage: leases && lineageOf(consumer) }
  })
}

/** Like `otherReaders`, with the replaced groups whose remaining jobs a new group can still take over. */
export function nativeReaders(state: MetadataState, owners: readonly JobOwner[]): readonly Reader[] {
  const own = new Set(lineageOfAll(owners))
  const rests = [...state.consumersOf(owners[0]!.consumer.topic)]
    .map((id) => state.consumer(id)!)
    .filter((one) => !own.has(one.id) && mayHaveLeftJobs(state, one))
    .map((one) => ({ group: one.groupName, filter: one.leases?.filter, lineage: lineageOf(one) }))
  return [...otherReaders(state, owners), ...rests]
}

export async function kafkaReaders(parts: ReaderParts, topic: string): Promise<readonly Reader[]> {
  const groupId = parts.metadata.state.scheduleLog(topic)?.groupId
  if (groupId === undefined) return []
  return (await parts.partitions.kafkaReaders(groupId, topic, parts)).map((group) => ({ group }))
}

/**
 * Returns the consumers for which a delayed message must stay after these groups have cancelled it. If the lookup fails or
 * times out, the result is `ANY_READER`, so every message stays.
 */
export async function remainingReaders(
  parts: ReaderParts,
  owners: readonly JobOwner[],
): Promise<readonly Reader[]> {
  const { metadata } = parts
  const { topic } = owners[0]!.consumer
  let readers = [ANY_READER]
  const read = async (): Promise<void> => {
    const [kafka] = await Promise.all([kafkaReaders(parts, topic), metadata.refresh()])
    readers = [...nativeReaders(metadata.state, owners), ...kafka]
  }
  await endedWithin([read()], REFRESH_MS)
  return readers
}

/**
 * Describes the readers to a schedule log's leader. Readers with the same filter and lineage share one entry of
 * `others`, and `places` has each reader's index there.
 */
export function audienceOf(
  owners: readonly JobOwner[],
  readers: readonly Reader[],
): Pick<CancelForGroupCall, 'others' | 'lineages'> & { readonly places: readonly number[] } {
  const keyOf = ({ filter, lineage }: Reader): string => JSON.stringify([filter, lineage])
  const distinct = [...new Map(readers.map((reader) => [keyOf(reader), reader])).values()]
  const places = new Map(distinct.map((reader, i) => [keyOf(reader), i]))
  return {
    others: distinct.map(({ filter }) => filter ?? null),
    lineages: { own: lineageOfAll(owners), others: distinct.map(({ lineage = [] }) => lineage) },
    places: readers.map((reader) => places.get(keyOf(reader))!),
  }
}
