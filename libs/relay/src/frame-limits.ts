const MIB = 1024 * 1024

/** The limits allow many of the largest responses at once. */
export const FRAME_LIMITS = {
  frameBytesMax: 128 * MIB,
  inFlightMax: 65_536,
  writeBufferBytesMax: 512 * MIB,
  // A pipelined request must not overtake the one that it names in `after`.
  pacedBytesMin: Infinity,
} as const
