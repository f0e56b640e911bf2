import { type RpcRequest, type RpcResponse, toBrokerError } from '@sluice/contracts'
import { BrokerError, type ScheduledKey } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import type { RaftGroup } from '@sluice/raft'
import { RpcError } from '@sluice/rpc'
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
  readonly keysFromOf: (groupId: number) => number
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
  let keysFrom = parts.keysFromOf(page.groupId)
  for (let attempt = 1, lead = 0; ; attempt++) {
    const index = group.log.lastIndex + lead
    const call = { ...page, keysFrom, index, format: DIGEST_FORMAT, keysAfter: 0, ticketsAfter: 0 }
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
    const missed = replies.filter(({ digests, reason }) => digests === undefined && reason === undefined)
    if (missed.length === 0 || attempt === ATTEMPTS_MAX) return comparisonOf(replies, index)
    const overshoot = Math.max(...missed.map(({ appliedIndex }) => appliedIndex! - index))
    lead = overshoot > 0 ? 2 * (lead + overshoot) : 0
    const expired = Math.max(0, ...missed.map((reply) => (reply.keysFrom ?? 0) - keysFrom))
    // A full partition expires keys continuously, so later attempts allow for more.
    keysFrom = Math.min(keysFrom + attempt ** 2 * expired, Number.MAX_SAFE_INTEGER)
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
