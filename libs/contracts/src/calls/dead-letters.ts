import { BrokerError } from '@sluice/domain'
import { BinaryReader, BinaryWriter } from './binary.js'

/**
 * A consumer and a partition with messages that have exhausted their attempts. FIND_DEAD returns a JSON array of these.
 */
export interface DeadBacklog {
  readonly groupId: number
  readonly consumerId: number
}

const ACTIONS = ['redrive', 'discard'] as const

/** Applies an operator's redrive or discard to the partition in which the dead letters originated. */
export interface ResolveDeadRequest {
  readonly consumerId: number
  /**
   * `redrive` redelivers the messages to this consumer only, with a fresh set of attempts. `discard` drops parked
   * messages.
   */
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

/** Maximum number of offsets in one request. */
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
