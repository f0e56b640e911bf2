import { BrokerError } from '@sluice/domain'

/**
 * A long poll for changes to the cluster metadata. Its response is decoded in `@sluice/broker-client`, because this
 * package cannot import the metadata types.
 */
export interface MetadataFollowCall {
  /** The version of the cluster metadata that the requesting process already has. */
  readonly from: number
  /** How long the broker may wait for the first metadata change after version `from`, in milliseconds. */
  readonly waitMs: number
  /**
   * How long the broker may delay its response after the first metadata change to batch further ones, in milliseconds.
   */
  readonly gatherMs: number
  /** Set by a process that reads snapshots with META_CHUNK. Those before version 0.5.0 need them in the response. */
  readonly readsChunks?: true
}

/** @throws BrokerError INVALID_REQUEST */
export function parseMetadataFollowCall(json: unknown): MetadataFollowCall {
  // Version 0.1.0 sends no `gatherMs`.
  const { from, waitMs, gatherMs = 0, readsChunks } = (json ?? {}) as Record<string, unknown>
  if (!isNatural(from) || !Number.isSafeInteger(from) || !isNatural(waitMs) || !isNatural(gatherMs))
    throw new BrokerError(
      'INVALID_REQUEST',
      'from, waitMs and gatherMs of a metadata request must be non-negative numbers',
    )
  return { from, waitMs, gatherMs, ...(readsChunks === true && { readsChunks }) }
}

function isNatural(value: unknown): value is number {
  return typeof value === 'number' && value >= 0
}
