import type { LeaseResponse } from '@sluice/contracts'
import { endedWithin } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { PartitionSource } from '../consume/pass.js'
import { leaseRequestOf } from './lease-request.js'
import { LeasedMessages } from './leased-messages.js'
import type { Mode } from './mode.js'
import { priorityShares } from './priority-shares.js'

const NONE: ReadonlySet<number> = new Set()

/** Serves a consumer with `ack: each`. */
export const leased: Mode = async (parts, pass) => {
  const { directory, partitions, leaseClient, members, limits } = parts
  const { consumer, member, isRetry, defersLast = false, pushed } = pass.request
  const messages = new LeasedMessages(parts, pass)
  /** The dead-letter moves in flight, by Raft group id, for partitions that this request has to query again. */
  const moves = new Map<number, Promise<void>>()
  let needsRanking = false
  /** Once the partitions are ranked: the shares of those that have not been read yet. */
  let shares: Map<PartitionInfo, number> | undefined

  const lease = (partition: PartitionInfo, timeoutMs: number, lookupOnly: boolean): Promise<LeaseResponse> =>
    leaseClient.lease(
      partition.groupId,
      leaseRequestOf(pass.request, {
        messagesMax: Math.min(pass.room, shares?.get(partition) ?? pass.room),
        isRanked: shares !== undefined,
        bytesMax: pass.bytesLeft,
        hasOthers: pass.messages.count > 0,
        lookupOnly,
      }),
      pass.within(timeoutMs),
    )

  const source: PartitionSource = {
    take: async (partition, timeoutMs) => {
      const { groupId } = partition
      // Another lease request with the same id would requeue the dead letters that are being moved.
      const move = moves.get(groupId)
      if (move !== undefined) await endedWithin([move], timeoutMs)
      if (moves.has(groupId)) return true
      const response = await lease(partition, timeoutMs, false)
      needsRanking ||= response.needsRanking === true
      shares?.delete(partition)
      const { live, moved } = await messages.receive(partition, response)
      await messages.addAll(live)
      if ((response.lastWaits && !defersLast) || messages.hasLast) pass.stop()
      if (response.hasMore === true)
        moves.set(
          groupId,
          moved.finally(() => moves.delete(groupId)),
        )
      return response.hasMore === true
    },
    isEmpty: async ({ groupId }, timeoutMs) =>
      (await partitions.isEmpty(groupId, { ...pass.identity, isLeased: true }, { timeoutMs })).isEmpty,
    isInterrupted: () => (shares === undefined ? needsRanking : shares.size === 0 && pass.messages.count > 0),
  }

  const takeFrom = async (some: readonly PartitionInfo[]): Promise<void> => {
    await pass.takeSerially(some, source)
    if (!needsRanking || shares !== undefined || pass.messages.count > 0) return
    const all = pass.ordered(directory.partitions(consumer.topic))
    const ranking = await priorityShares(parts, pass, all)
    // An unranked request receives either the withheld job or nothing.
    for (const partition of pass.request.hasOthers === true ? [] : ranking.withholding) {
      await pass.takeInOrder([partition], source)
      if (pass.messages.count > 0) return
    }
    shares = ranking.shares
    const ranked = [...shares.keys()]
    const others = some.filter(({ groupId }) => !ranked.some((one) => one.groupId === groupId))
    await pass.takeInOrder([...ranked, ...pass.ordered(others)], source)
  }

  const inDoubt = pushed === undefined ? NONE : await messages.addPushed(pushed)
  if (pass.hasNews || (messages.lastWaits && !defersLast)) {
    for (const raftGroupId of inDoubt) pass.inDoubt.add(raftGroupId)
    return messages.finish()
  }
  const isRead = member === undefined ? () => true : await members.readBy(consumer, member)
  // The partitions requeue an earlier attempt's messages, so that other workers need not wait for the leases to expire.
  if (isRetry || inDoubt.size > 0)
    await pass.lookUp((partition) => lease(partition, limits.partitionTimeoutMs, true))
  for (const raftGroupId of inDoubt) if (pass.notLookedUp.has(raftGroupId)) pass.inDoubt.add(raftGroupId)
  if (pushed === undefined || inDoubt.size > 0) await pass.visitAll((all) => takeFrom(all.filter(isRead)))
  else if (consumer.isPaused !== true) {
    const ready = directory.partitions(consumer.topic).filter(({ groupId }) => pushed.ready.has(groupId))
    await takeFrom(ready.filter(isRead))
  }
  return messages.finish()
}
