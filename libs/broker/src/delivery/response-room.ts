const MIB = 1024 * 1024

/** The limits on the responses that a broker is building or has not sent, for Kafka clients and for each manager. */
export const RESPONSE_ROOM = {
  /** Above this size, responses shrink to `shrunkBytes`, or to one batch, and managers must ask for their messages. */
  tightBytes: 32 * MIB,
  shrunkBytes: 64 * 1024,
  /** Above this size, they shrink to `exemptBytes`, and Kafka fetches wait for larger or uncached batches. */
  fullBytes: 48 * MIB,
  exemptBytes: 16 * 1024,
} as const

/** Returns the size to which a response shrinks while others hold `usedBytes`. */
export function allowedBytes(usedBytes: number): number {
  if (usedBytes <= RESPONSE_ROOM.tightBytes) return Infinity
  return usedBytes > RESPONSE_ROOM.fullBytes ? RESPONSE_ROOM.exemptBytes : RESPONSE_ROOM.shrunkBytes
}
