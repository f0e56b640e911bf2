import type { MetadataFollower } from '@sluice/broker-client'
import type { MessageInput, ProduceRequest } from '@sluice/contracts'
import { type Feature, FEATURE_LEVELS, hasFeature, JOB_OPTIONS } from '@sluice/domain'

interface FeatureUse {
  readonly field: string
  readonly feature: Feature
  /** The start of the error message, if it is not the field. */
  readonly subject?: string
  readonly isUsed: (message: MessageInput, request: ProduceRequest) => boolean
}

/** The fields of a produce request that need a feature level, in the order in which they are reported. */
export const REQUEST_FEATURES: readonly FeatureUse[] = [
  { field: 'clock_offset_ms', feature: 'appendTimes', isUsed: (_, body) => body.clockOffsetMs !== undefined },
  {
    field: 'dedup_until',
    feature: 'keptKeys',
    subject: 'dedup_until "removed"',
    isUsed: ({ isKeyKept }) => isKeyKept === true,
  },
  { field: 'dedup_until', feature: 'heldKeys', isUsed: ({ dedupGroup }) => dedupGroup !== undefined },
  {
    field: 'dedup_key',
    feature: 'heldKeys',
    subject: 'dedup_key with a delay or a source',
    isUsed: ({ dedupKey, delay }, { source }) => dedupKey !== undefined && (delay ?? source) !== undefined,
  },
  { field: 'dedup_key', feature: 'dedupKeys', isUsed: ({ dedupKey }) => dedupKey !== undefined },
  { field: 'source', feature: 'sources', isUsed: (_, { source }) => source !== undefined },
  {
    field: 'tombstone',
    feature: 'delayedTombstones',
    isUsed: ({ value, delay }) => value === null && !!delay,
  },
  { field: 'tombstone', feature: 'kafka', isUsed: ({ value }) => value === null },
  { field: 'expires_in_ms', feature: 'jobExpiry', isUsed: ({ expiry }) => expiry?.expiresInMs !== undefined },
  { field: 'expires_at', feature: 'jobExpiry', isUsed: ({ expiry }) => expiry?.expiresAt !== undefined },
  { field: 'unique_key', feature: 'uniqueKeys', isUsed: (_, { hasUniqueKey }) => hasUniqueKey === true },
  ...JOB_OPTIONS.map(({ key, field, feature }): FeatureUse => ({
    field,
    feature,
    isUsed: ({ options }) => options?.[key] !== undefined,
  })),
]

/** These are reported later, after invalid sizes and due times. */
export const DELAY_FEATURES: readonly FeatureUse[] = [
  { field: 'delay_ms', feature: 'sources', isUsed: ({ delay }) => delay !== undefined },
  { field: 'cancel_schedule_id', feature: 'sourceCancellations', isUsed: ({ delay }) => !!delay?.cancels },
]

const FULL_LEVEL = Math.max(...Object.values(FEATURE_LEVELS))

/** Returns the features that a request uses and the cluster lacks. At the current level, it reads no message. */
export function missingFeatures(
  request: ProduceRequest,
  uses: readonly FeatureUse[],
  { settings }: MetadataFollower['state'],
): readonly FeatureUse[] {
  if (settings.featureLevel >= FULL_LEVEL) return []
  return uses.filter(
    ({ feature, isUsed }) =>
      !hasFeature(settings.featureLevel, feature) && request.messages.some((one) => isUsed(one, request)),
  )
}
