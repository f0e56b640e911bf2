import { bool, bytes, type Decoded, hexId, list, natural, struct, u32 } from './field.js'

/** Identifies what a consume request received, so that it can be requeued if the response does not reach the client. */
export const deliveryReceipt = struct({
  consumerId: u32,
  requestId: hexId,
  attempt: natural,
  raftGroupIds: list(u32),
})
export type DeliveryReceipt = Decoded<typeof deliveryReceipt>

/** A partition's leader requeues a pending delivery that has been neither confirmed nor renewed for this long. */
export const PENDING_TIMEOUT_MS = 15_000
export const CONFIRMATIONS_PER_BATCH = 512

/** The encoded receipts of pending deliveries. */
export const confirmationBatch = struct({
  /** The responses have been written, or else are still being written. */
  isSent: bool,
  receipts: list(bytes, CONFIRMATIONS_PER_BATCH),
})
export type ConfirmationBatch = Decoded<typeof confirmationBatch>

/** The indexes of the receipts in a batch that must be retried. */
export const failedConfirmations = list(u32)
