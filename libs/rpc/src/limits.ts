export interface RpcLimits {
  /** Receiving a larger frame closes the connection. */
  readonly frameBytesMax: number
  /** A request that can wait is rejected at half of this, which leaves the rest to the common path. */
  readonly inFlightMax: number
  /** Maximum bytes waiting to be sent. Beyond it, requests are rejected and one-way messages are dropped. */
  readonly writeBufferBytesMax: number
  /** Requests of at least this size wait for room in the link's window, and smaller ones overtake them. */
  readonly pacedBytesMin: number
  readonly connectTimeoutMs: number
  /** A ping is sent after each such interval that had no traffic in one of the directions. */
  readonly pingMs: number
  /** A connection that receives nothing for this long is closed. */
  readonly silentMs: number
}

export const DEFAULT_LIMITS: RpcLimits = {
  frameBytesMax: 16 * 1024 * 1024,
  // Half of it must exceed a read manager's subscriptions and long polls together.
  inFlightMax: 65_536,
  writeBufferBytesMax: 64 * 1024 * 1024,
  pacedBytesMin: 16 * 1024,
  connectTimeoutMs: 2000,
  pingMs: 1000,
  silentMs: 4000,
}
