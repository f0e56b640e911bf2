import { type MetadataFollower, topicNotFound } from '@sluice/broker-client'
import type { ClientDeletion } from '@sluice/contracts'
import { BrokerError, hadFeature } from '@sluice/domain'
import { type Clock, expiryAgeMs } from '@sluice/foundation'
import { type ConsumerInfo, mayHaveLeftJobs, type MetadataState, REMOVED_CLIENTS_MAX } from '@sluice/metadata'
import { searchHealth } from './health-search.js'

interface DeletionParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'propose'>
  readonly clock: Clock
  readonly timeoutMs: number
}

export interface DeletedClients {
  readonly count: number
  readonly groups: readonly { readonly group: string; readonly topic: string }[]
  readonly hasMore: boolean
}

/** Deletes one batch of dead clients, or counts all of them. @throws BrokerError OVERLOADED */
export async function deleteDeadClients(
  parts: DeletionParts,
  request: ClientDeletion,
  by: string,
): Promise<DeletedClients> {
  const { metadata, clock, timeoutMs } = parts
  const { type, topic, includesGroups, isDryRun } = request
  await metadata.refresh()
  if (topic !== undefined && metadata.state.topic(topic) === undefined) throw topicNotFound(topic, 'topic')
  const now = clock.now()
  const inactiveMs = request.inactiveMs && checkedAgeMs(clock, request.inactiveMs)
  const search = { ...request, inactiveMs, status: 'dead', after: undefined, now } as const
  const ids: number[] = []
  let count = 0
  await searchHealth(metadata.state, search, ({ id }) => {
    const consumer = includesGroups ? metadata.state.consumer(id) : undefined
    if (consumer !== undefined && mayHaveLeftJobs(metadata.state, consumer)) return true
    if (consumer !== undefined && mayHaveRunningJobs(metadata.state, consumer, now)) return true
    if (++count > REMOVED_CLIENTS_MAX) return isDryRun
    ids.push(id)
    return true
  })
  const consumers = includesGroups ? ids.flatMap((id) => metadata.state.consumer(id) ?? []) : []
  const groups = (): DeletedClients['groups'] =>
    consumers
      .filter(
        ({ id, groupName }) => groupName !== undefined && (isDryRun || metadata.state.wasDeregistered(id)),
      )
      .map((consumer) => ({ group: consumer.groupName!, topic: consumer.topic }))
  if (isDryRun || count === 0) return { count, groups: groups(), hasMore: false }
  const hasMore = count > REMOVED_CLIENTS_MAX
  const lastSeenAtMax = inactiveMs === undefined ? Number.MAX_SAFE_INTEGER : now - inactiveMs
  const result = await metadata.propose(
    { kind: 'remove-clients', at: now, type, ids, lastSeenAtMax, includesGroups, cause: 'deleted', by },
    { timeoutMs, retriable: true },
  )
  return { count: Number(result['count']), groups: groups(), hasMore }
}

/** A worker with a long lease can be silent for long enough that its group counts as dead. */
function mayHaveRunningJobs(
  state: MetadataState,
  { id, groupName, leases }: ConsumerInfo,
  now: number,
): boolean {
  if (groupName === undefined || leases === undefined) return false
  const { lastSeenAt } = state.healthCheck('consumer', id)!
  return hadFeature(state.settings.featureLevel, 'retiredGroups') && now < lastSeenAt + leases.leaseMs
}

function checkedAgeMs(clock: Clock, inactiveMs: number): number {
  const ageMs = expiryAgeMs(clock, inactiveMs)
  if (ageMs !== undefined) return ageMs
  throw new BrokerError(
    'OVERLOADED',
    'inactive_ms cannot be applied while the cluster time is unconfirmed; check the clocks with GET /time, and retry',
    { field: 'inactive_ms', outcome: 'no' },
  )
}
