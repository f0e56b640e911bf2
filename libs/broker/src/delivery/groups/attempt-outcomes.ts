import { type AttemptStats, FAILING_MESSAGES_MIN, type SettleCall } from '@sluice/contracts'
import type { ConsumerLeases } from '@sluice/partition'
import { type AppendLead, toClusterTime } from '../../replica/append-clock.js'

interface FailedMessage {
  readonly raftGroupId: number
  readonly offset: number
  readonly firstDeliveredAt: number
}

interface Outcomes {
  readonly succeededAt?: number
  readonly failures?: {
    readonly firstAt: number
    readonly lastAt: number
    readonly newest: readonly FailedMessage[]
  }
}

/**
 * Tracks whether the delivery attempts of each consumer succeed. Offsets cannot tell, because a message that moves to
 * the dead-letter topic advances them too.
 */
export class AttemptOutcomes {
  readonly #byConsumer = new Map<number, Outcomes>()

  /**
   * Records whether a settlement ends its attempts with a success or a failure.
   * @param leases the consumer's leases before the settlement
   */
  record(
    call: SettleCall,
    leases: Pick<ConsumerLeases, 'find'>,
    appendTime: number,
    lead?: AppendLead,
  ): void {
    const now = toClusterTime(appendTime, lead)
    const { raftGroupId, consumerId, settlement, messages } = call
    if (settlement.kind === 'extend' || settlement.kind === 'release' || settlement.kind === 'postpone')
      return
    for (const { requestId, from, to } of messages) {
      const lease = leases.find(from, undefined)
      if (lease?.state !== 'leased' || lease.requestId !== requestId) continue
      // Moving an expired job to the dead-letter topic does not count as an attempt.
      if (lease.hasExpired === true) continue
      if (settlement.kind === 'acknowledge' && lease.isDead !== true) {
        this.#byConsumer.set(consumerId, { succeededAt: now })
        return
      }
      const firstDeliveredAt = toClusterTime(lease.deliveredAt[0] ?? 0, lead)
      for (let offset = from; offset < Math.min(to, from + FAILING_MESSAGES_MIN); offset++)
        this.#recordFailure(consumerId, { raftGroupId, offset, firstDeliveredAt }, now)
    }
  }

  stats(consumerId: number, now: number): AttemptStats | undefined {
    const outcomes = this.#byConsumer.get(consumerId)
    if (outcomes === undefined) return undefined
    const { succeededAt, failures } = outcomes
    const ageOf = (at: number): number => Math.round(now - at)
    return {
      consumerId,
      ...(succeededAt !== undefined && { successAgeMs: ageOf(succeededAt) }),
      ...(failures && {
        failures: {
          firstAgeMs: ageOf(failures.firstAt),
          lastAgeMs: ageOf(failures.lastAt),
          deliveryAgesMs: failures.newest.map(({ firstDeliveredAt }) => ageOf(firstDeliveredAt)),
        },
      }),
    }
  }

  retain(isKept: (consumerId: number) => boolean): void {
    for (const id of this.#byConsumer.keys()) if (!isKept(id)) this.#byConsumer.delete(id)
  }

  #recordFailure(consumerId: number, message: FailedMessage, now: number): void {
    const outcomes = this.#byConsumer.get(consumerId) ?? {}
    // A message that was first delivered before the last success is ignored, because the retries of a few poison messages
    // continue after all others have succeeded.
    if (message.firstDeliveredAt <= (outcomes.succeededAt ?? 0)) return
    const { firstAt = now, newest: known = [] } = outcomes.failures ?? {}
    const newest = known
      .filter(({ raftGroupId, offset }) => raftGroupId !== message.raftGroupId || offset !== message.offset)
      .concat(message)
      .sort((a, b) => b.firstDeliveredAt - a.firstDeliveredAt)
      .slice(0, FAILING_MESSAGES_MIN)
    this.#byConsumer.set(consumerId, { ...outcomes, failures: { firstAt, lastAt: now, newest } })
  }
}
