import { CONSUMED_MESSAGES_MAX, type RpcRequest, WAIT_MS_MAX } from '@sluice/contracts'
import { BrokerError, followsPriorities, type LeaseTerms } from '@sluice/domain'
import { endedWithin } from '@sluice/foundation'
import { largestBacklogs } from '@sluice/partition'
import { confirmedLeases } from '../delivery/groups/consumer-state.js'
import { failJobs } from '../delivery/acks/final-nacks.js'
import { leaseBudget } from '../delivery/choosing/lease-pass.js'
import { type LeaseParts, MessageLeases, NOTHING } from '../delivery/message-leases.js'
import { PriorityFiling } from '../delivery/filing/priority-filing.js'
import { FILING_WAIT_MS } from '../delivery/choosing/priority-pass.js'
import { nextPriorities } from '../delivery/choosing/ranked-jobs.js'
import { TimeOrderedLeases } from '../delivery/time-ordered-leases.js'
import { hasWithheld, withheldFor } from '../delivery/choosing/withheld-jobs.js'
import { bounded, type CallParts, handlers, leaderOf, reading, replicaOf } from './call-parts.js'
import { fetchesOf } from './cursor-calls.js'

/** How many other partitions of its topic a lease request checks for priorities. */
const SIBLINGS_MAX = 64

export const LEASE_HANDLERS = handlers({
  async LEASE(parts, call, { connection }) {
    const request = bounded(call.request, 'lease', connection.unsentBytes)
    // The read manager may have lost track of the request's subscription, which must not lease messages later.
    parts.subscriptions.unsubscribe(request)
    const starting = leaseBudget().spend(1)
    if (starting !== undefined) await starting
    const leases = leasesOf(parts, call.raftGroupId)
    if (needsRanking(parts, call)) return { ...NOTHING, needsRanking: true }
    return reading(() => leases.lease(request))
  },

  async NEXT_PRIORITIES(parts, { raftGroupId, request: { consumerId, countMax } }) {
    await leaseBudget().spend(1)
    if (parts.metadata.state.consumer(consumerId) === undefined)
      await parts.fetches.filters.refresh({ consumerId, isFiltered: true })
    const leader = leaderOf(parts, raftGroupId)
    if (!followsPriorities(termsOf(parts, raftGroupId, consumerId))) return []
    const catchUp = new PriorityFiling(leader, parts.fetches, consumerId).file()
    if (catchUp !== undefined) await endedWithin([catchUp.ended], FILING_WAIT_MS)
    const counts = nextPriorities(leader, consumerId, Math.min(countMax, CONSUMED_MESSAGES_MAX))
    return counts.length > 0 && hasWithheld(leader, consumerId)
      ? [...counts, [counts.at(-1)![0], 0] as const]
      : counts
  },

  SUBSCRIBE(parts, given, { connection }) {
    const call = { ...withBoundedWait(given), request: bounded(given.request, 'lease') }
    return reading(() => parts.subscriptions.subscribe(call, connection))
  },

  UNSUBSCRIBE: ({ subscriptions }, id) => subscriptions.unsubscribe(id),

  async SETTLE(parts, { raftGroupId, request: { consumerId, settlement, messages, listsFinished } }) {
    const call = { raftGroupId, consumerId, settlement, messages }
    const { consumers, info, appendLead } = replicaOf(parts, raftGroupId)
    const leases = consumers.leases(consumerId)
    parts.fetches.outcomes.record(call, leases, leases.now, appendLead)
    const { state } = parts.metadata
    const rules = {
      terms: state.consumer(consumerId)?.leases,
      isCompacted: state.topic(info.topic)?.settings.retentionByKey,
      needsOutcome: parts.failures.outcomeRule(leaderOf(parts, raftGroupId)),
    }
    const settled = await reading(() => leasesOf(parts, raftGroupId).settle(call, rules))
    return listsFinished === true ? settled : { rejected: settled.rejected }
  },

  async EXTEND(parts, { raftGroupId, request }) {
    const { consumerId, settlement, messages } = request
    if (settlement.kind !== 'extend')
      throw new BrokerError('INVALID_REQUEST', `EXTEND cannot carry the settlement ${settlement.kind}`)
    const leases = leasesOf(parts, raftGroupId)
    return reading(() => leases.extend({ consumerId, settlement, messages }))
  },

  async NACK_EXPIRING(parts, { raftGroupId, request }) {
    const { consumerId, messages, afterMs, error } = request
    const { consumers, appendLead } = replicaOf(parts, raftGroupId)
    const leases = consumers.leases(consumerId)
    const settlement = { kind: 'nack', afterMs, error } as const
    parts.fetches.outcomes.record(
      { raftGroupId, consumerId, settlement, messages },
      leases,
      leases.now,
      appendLead,
    )
    const nacked = await reading(() => leasesOf(parts, raftGroupId).nackExpiring(request))
    return request.listsFinished === true ? nacked : { rejected: nacked.rejected, late: nacked.late }
  },

  FAIL: (parts, { raftGroupId, request }) => failJobs(leaderOf(parts, raftGroupId), withBoundedWait(request)),
  COUNT_UNMOVED: ({ deadBacklogs }, consumerIds) => deadBacklogs.countUnmoved(consumerIds),

  HELD: (parts, { raftGroupId, request }) => leasesOf(parts, raftGroupId).held(withBoundedWait(request)),
  AWAIT_LEASE: (parts, { raftGroupId, request }) =>
    leasesOf(parts, raftGroupId).awaitFree(withBoundedWait(request)),
  IS_EMPTY: (parts, { raftGroupId, request }) =>
    (request.isLeased ? leasesOf : fetchesOf)(parts, raftGroupId).isEmpty(request),
  LEASE_COUNTS: (parts, { raftGroupId, request }) => leasesOf(parts, raftGroupId).counts(request),

  async HAS_RUNNING_JOBS(parts, { raftGroupId, request: consumerId }) {
    const leases = await confirmedLeases(leaderOf(parts, raftGroupId), consumerId)
    return leases.countInFlight() > 0 || leases.hasLiveRevoked
  },

  ARRIVALS(parts, { raftGroupId, request }) {
    const terms = parts.metadata.state.consumer(request.consumerId)?.leases
    return reading(() =>
      timeOrderedOf(parts, raftGroupId).arrivals(request, terms?.deliveriesMax, terms?.stallsMax),
    )
  },

  LEASE_CHOSEN: (parts, { raftGroupId, request }) =>
    reading(() => timeOrderedOf(parts, raftGroupId).lease(request)),

  async KEY_BACKLOGS(parts, { raftGroupId, request: { consumerId, countMax } }) {
    const leader = leaderOf(parts, raftGroupId)
    await reading(async () => parts.fetches.keyQueues.of(leader, { consumerId })?.file())
    const backlog = parts.fetches.filters.of(leader, consumerId)?.backlog
    await backlog?.scan()
    const { keyed, cursor } = await confirmedLeases(leader, consumerId)
    return {
      keys: largestBacklogs(keyed, { countMax, now: leader.replica.appendTime }),
      uncounted: leader.replica.nextOffset - cursor - (backlog?.skipped().count ?? 0),
    }
  },

  FIND_DEAD: ({ deadBacklogs }, waitMs, { connection }) =>
    deadBacklogs.wait(Math.min(waitMs ?? 0, WAIT_MS_MAX), connection),

  async LEASE_DEAD(parts, call, { connection }) {
    const request = bounded(call.request, 'lease', connection.unsentBytes)
    const leases = leasesOf(parts, call.raftGroupId)
    // Unblocks only if the read manager and this broker both see the new setting: either may have stale metadata.
    if (request.parksDead !== true) {
      const terms = parts.metadata.state.consumer(request.consumerId)?.leases
      if (terms !== undefined && terms.parksDead !== true) await leases.unpark(request.consumerId)
    }
    return reading(() => leases.leaseDead(request))
  },
})

/** @throws BrokerError CONSUMER_NOT_FOUND */
export function termsOf(parts: CallParts, raftGroupId: number, consumerId: number): LeaseTerms {
  const { info } = replicaOf(parts, raftGroupId)
  const consumer = parts.metadata.state.consumer(consumerId)
  if (consumer?.leases === undefined || consumer.topic !== info.topic)
    throw new BrokerError('CONSUMER_NOT_FOUND', `Consumer ${consumerId} has no leases in ${info.name}.`, {
      outcome: 'no',
    })
  return consumer.leases
}

export function withBoundedWait<Request extends { readonly waitMs: number }>(request: Request): Request {
  return request.waitMs <= WAIT_MS_MAX ? request : { ...request, waitMs: WAIT_MS_MAX }
}

/** True if another partition may have a more urgent job, as far as this broker's replicas show. */
function needsRanking(parts: CallParts, { raftGroupId, request }: RpcRequest<'LEASE'>): boolean {
  const { consumerId, order, isRanked, lookupOnly } = request
  if (order !== 'any' || isRanked === true || lookupOnly) return false
  const own = replicaOf(parts, raftGroupId).info
  const partitions = parts.metadata.state.partitionsOf(own.topic)
  if (partitions.length < 2) return false
  const hasPriorities = [own, ...partitions.slice(0, SIBLINGS_MAX)].some(({ groupId }) => {
    const replica = parts.replicas.get(groupId)
    if (replica?.committed.nextPrioritySpan(0) === undefined) return false
    return replica.committed.nextPrioritySpan(replica.consumers.unread(consumerId).from) !== undefined
  })
  if (!hasPriorities || request.hasOthers) return hasPriorities
  // The job for which a worker has drained precedes the more urgent jobs of every partition.
  const leader = leaderOf(parts, raftGroupId)
  return withheldFor(leader, request, leader.proposedLeases(consumerId)) === undefined
}

function leasesOf(parts: CallParts, raftGroupId: number): MessageLeases {
  return new MessageLeases(leaderOf(parts, raftGroupId), leaseParts(parts))
}

function timeOrderedOf(parts: CallParts, raftGroupId: number): TimeOrderedLeases {
  return new TimeOrderedLeases(leaderOf(parts, raftGroupId), leaseParts(parts), parts.fetches.delivered)
}

export function leaseParts({ fetches, clock }: Pick<CallParts, 'fetches' | 'clock'>): LeaseParts {
  const { reader, fences, takeovers, keyQueues, filters } = fetches
  return { reader, fences, takeovers, keyQueues, filters, clock }
}
