import type { MetadataFollower } from '@sluice/broker-client'
import type { JobView } from '@sluice/contracts'
import { type FilteredFields, FilterMatcher } from '@sluice/domain'
import { endedWithin } from '@sluice/foundation'
import type { JobOwner } from './job-owners.js'

/** A cancellation must stay available without a metadata leader. */
const REFRESH_MS = 1000

/** A cancelled delayed message. It is `undefined` if the broker has not reported it, so that any filter may match. */
export type CancelledMessage = FilteredFields | undefined

/** Names the other groups that would have received any of the delayed messages that a group has cancelled. */
export async function otherGroupsField(
  metadata: Pick<MetadataFollower, 'state' | 'refresh'>,
  owners: readonly JobOwner[],
  messages: readonly CancelledMessage[],
): Promise<Pick<JobView, 'other_groups'>> {
  if (messages.length === 0) return {}
  await endedWithin([metadata.refresh()], REFRESH_MS)
  const { state } = metadata
  const { topic } = owners[0]!.consumer
  const ownIds = new Set<number>(owners.map(({ consumer }) => consumer.id))
  const names = [...state.consumersOf(topic)].flatMap((id) => {
    const { groupName, leases } = state.consumer(id)!
    if (ownIds.has(id) || groupName === undefined || state.successorOf(topic, id) !== undefined) return []
    const matcher = leases?.filter && new FilterMatcher(leases.filter)
    return messages.some((message) => message === undefined || matcher?.matches(message) !== false)
      ? groupName
      : []
  })
  return names.length === 0 ? {} : { other_groups: names.sort() }
}
