const MIB = 1024 * 1024

/**
 * The frame size, concurrency and write buffer limits of a connection between a load balancer and a manager. They allow
 * many of the largest responses at once.
 */
export const FRAME_LIMITS = {
  frameBytesMax: 128 * MIB,
  inFlightMax: 65_536,
  writeBufferBytesMax: 512 * MIB,
} as const
