import { type RpcRequest, type RpcResponse, toBrokerError } from '@sluice/contracts'
import { BrokerError, type ScheduledKey } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import type { RaftGroup } from '@sluice/raft'
import { RpcError } from '@sluice/rpc'
import { type ExpiryHorizon, isOutdated } from './expiry-horizon.js'
import { DIGEST_FORMAT, labelOf } from './part-digests.js'
import { type Abstention, type Verdict, vote } from './vote.js'

const ATTEMPTS_MAX = 4

/** The state of one broker's replicas. */
export interface StateCalls {
  digest(call: RpcRequest<'STATE_DIGEST'>): Promise<RpcResponse<'STATE_DIGEST'>>
  repair(call: RpcRequest<'STATE_REPAIR'>): Promise<void>
  inspect(call: RpcRequest<'STATE_INSPECT'>): Promise<RpcResponse<'STATE_INSPECT'>>
}

export interface ComparisonParts {
  readonly callsOf: (broker: number) => StateCalls
  /** @throws BrokerError unless this broker's replica is open */
  readonly groupOf: (groupId: number) => Pick<RaftGroup, 'log' | 'configuration'>
  readonly horizonOf: (groupId: number) => ExpiryHorizon
}

/** A Raft group's state with the first page of its schedules, or only a later page. */
export interface StatePage {
  readonly groupId: number
  readonly schedulesFrom?: ScheduledKey | undefined
}

export interface Comparison extends Verdict {
  /** The unchecked brokers whose stored rows have failed their proof. */
  readonly damaged: readonly Abstention[]
  /** The `schedulesFrom` of the next page, if there is one. */
  readonly next: ScheduledKey | undefined
}

type Reply = Partial<RpcResponse<'STATE_DIGEST'>> & { readonly broker: number; readonly reason?: string }

/**
 * Compares all replicas at the end of this broker's log. A leader's request normally arrives before any later entry. If
 * a replica has passed the index nonetheless, the next attempt names an entry that is yet to be written.
 */
export async function compareState(parts: ComparisonParts, page: StatePage): Promise<Comparison> {
  const group = parts.groupOf(page.groupId)
  const brokers = replicasOf(group)
  let horizon = parts.horizonOf(page.groupId)
  for (let attempt = 1, lead = 0; ; attempt++) {
    const index = group.log.lastIndex + lead
    const call = { ...page, ...horizon, index, format: DIGEST_FORMAT }
    const replies = await Promise.all(
      brokers.map((broker) =>
        parts
          .callsOf(broker)
          .digest(call)
          .then(
            (reply): Reply => ({
              broker,
              ...reply,
              ...(reply.damage !== undefined && { reason: 'it is damaged' }),
            }),
            (error: unknown): Reply => ({ broker, reason: reasonOf(error) }),
          ),
      ),
    )
    const current = parts.horizonOf(page.groupId)
    const valid = isOutdated(horizon, current) ? replies.map(withoutDigests) : replies
    const missed = valid.filter(({ digests, reason }) => digests === undefined && reason === undefined)
    if (missed.length === 0 || attempt === ATTEMPTS_MAX) return comparisonOf(valid, index)
    const overshoot = Math.max(...missed.map(({ appliedIndex }) => appliedIndex! - index))
    lead = overshoot > 0 ? 2 * (lead + overshoot) : 0
    const removedUpTo = Math.max(...missed.map(({ keysAfter = 0 }) => keysAfter))
    horizon = { ...current, keysAfter: Math.max(current.keysAfter, horizon.keysAfter, removedUpTo) }
  }
}

export function replicasOf({ configuration }: Pick<RaftGroup, 'configuration'>): readonly number[] {
  const { voters, votersOutgoing, learners } = configuration
  return [...new Set([...voters, ...votersOutgoing, ...learners])].sort((a, b) => a - b)
}

export function reasonOf(error: unknown): string {
  const failure = error instanceof RpcError && error.code === 'REMOTE' ? toBrokerError(error.remote) : error
  const isOtherVersion = failure instanceof BrokerError && failure.code === 'UNSUPPORTED_VERSION'
  return isOtherVersion ? 'its version cannot compare state' : messageOf(failure)
}

function withoutDigests(reply: Reply): Reply {
  const { digests: _digests, ...rest } = reply
  return rest
}

function comparisonOf(replies: readonly Reply[], index: number): Comparison {
  const verdict = vote(
    replies.map(({ broker, digests, reason, appliedIndex = 0 }) => {
      const miss = appliedIndex < index ? 'lagging' : 'its state changed during the comparison'
      return digests === undefined ? { broker, reason: reason ?? miss } : { broker, digests }
    }),
  )
  return {
    ...verdict,
    parts: verdict.parts.map(labelOf),
    damaged: replies.flatMap(({ broker, damage }) =>
      damage === undefined ? [] : { broker, reason: damage },
    ),
    next: replies.find(({ broker }) => broker === verdict.same[0])?.nextSchedules,
  }
}
