import { BinaryReader, BinaryWriter } from './binary.js'

/**
 * Identifies the messages that a consume request received, so that they can be requeued if the response does not reach
 * the client.
 */
export interface DeliveryReceipt {
  readonly consumerId: number
  readonly requestId: string
  readonly tryNumber: number
  /** The Raft groups of the partitions that delivered messages. */
  readonly groupIds: readonly number[]
}

export function encodeReceipt({ consumerId, requestId, tryNumber, groupIds }: DeliveryReceipt): Uint8Array {
  const writer = new BinaryWriter(4 + 16 + 8 + 4 + groupIds.length * 4)
    .u32(consumerId)
    .requestId(requestId)
    .natural(tryNumber)
    .u32(groupIds.length)
  for (const groupId of groupIds) writer.u32(groupId)
  return writer.bytes
}

/** @throws BrokerError INVALID_REQUEST */
export function decodeReceipt(bytes: Uint8Array): DeliveryReceipt {
  const reader = new BinaryReader(bytes)
  const call = { consumerId: reader.u32(), requestId: reader.requestId(), tryNumber: reader.natural() }
  const groupIds: number[] = []
  for (let count = reader.u32(); count > 0; count--) groupIds.push(reader.u32())
  reader.end()
  return { ...call, groupIds }
}
