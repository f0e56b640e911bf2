import { BrokerError } from '@sluice/domain'
import { BinaryReader, BinaryWriter } from './binary.js'

/** A consumer that has messages in a partition whose attempts are used up. The response of FIND_DEAD is a JSON list of these. */
export interface DeadBacklog {
  readonly groupId: number
  readonly consumerId: number
}

const ACTIONS = ['redrive', 'discard'] as const

/** Tells the partition that dead letters came from what an operator decided about them. */
export interface ResolveDeadRequest {
  readonly consumerId: number
  /** `redrive`: this consumer alone receives the messages again, with all its attempts. `discard`: parked ones are dropped. */
  readonly action: (typeof ACTIONS)[number]
  readonly offsets: readonly number[]
}

export interface ResolveDeadCall extends ResolveDeadRequest {
  readonly groupId: number
}

/**
 * The response of RESOLVE_DEAD is a JSON list with one outcome for each offset. `deleted`: retention or compaction has removed
 * the message. `full`: the consumer has as many unfinished messages as a partition tracks. Only a redrive has those two.
 */
export type ResolveDeadOutcome = 'done' | 'deleted' | 'full'

/** Offsets in one request. */
export const RESOLVED_DEAD_MAX = 1000

export function encodeResolveDeadCall({ groupId, consumerId, action, offsets }: ResolveDeadCall): Uint8Array {
  const writer = new BinaryWriter(13 + offsets.length * 8)
    .u32(groupId)
    .u32(consumerId)
    .u8(ACTIONS.indexOf(action))
    .u32(offsets.length)
  for (const offset of offsets) writer.natural(offset)
  return writer.bytes
}

export function decodeResolveDeadCall(bytes: Uint8Array): ResolveDeadCall {
  const reader = new BinaryReader(bytes)
  const ids = { groupId: reader.u32(), consumerId: reader.u32() }
  const action = ACTIONS[reader.u8()]
  const count = reader.u32()
  if (action === undefined || count > RESOLVED_DEAD_MAX)
    throw new BrokerError(
      'INVALID_REQUEST',
      `Expected a redrive or discard of up to ${RESOLVED_DEAD_MAX} messages.`,
    )
  const offsets = Array.from({ length: count }, () => reader.natural())
  reader.end()
  return { ...ids, action, offsets }
}
