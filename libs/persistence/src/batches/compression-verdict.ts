import type { TopicSettings } from '@sluice/domain'
import type { SampledBatch } from './slice-sample.js'

/** Compression must free this fraction of a slice. */
const SAVING_MIN = 0.15
/** A slice that loses more than this fraction is rewritten anyway. */
const EXPIRING_MAX = 0.3
/** A batch that retention will delete within this time is not worth compressing. */
export const SOON_MS = 3_600_000

export type RetentionOf = (
  topic: string,
) => Pick<TopicSettings, 'retentionMs' | 'retentionAckedMs' | 'retentionBytes' | 'retentionMessages'>

/** Decides from a sample whether to compress a slice now, never, or possibly after `SOON_MS`. */
export function verdictOn(
  sample: readonly SampledBatch[],
  retentionOf: RetentionOf,
  now: number,
): 'compress' | 'skip' | 'postpone' {
  let saving = 0
  let expiring = 0
  for (const batch of sample) {
    saving += batch.weight * batch.saving
    if (expiresSoon(batch, retentionOf(batch.topic), now)) expiring += batch.weight
  }
  if (saving < SAVING_MIN) return 'skip'
  return expiring > EXPIRING_MAX ? 'postpone' : 'compress'
}

/**
 * Assumes that consumers keep up, and that the partition keeps growing at its average rate since the batch arrived. A
 * batch that is long overdue has disproved that, and counts as staying.
 */
function expiresSoon(
  { arrivedAt, laterBytes, laterMessages }: SampledBatch,
  limits: ReturnType<RetentionOf>,
  now: number,
): boolean {
  const { retentionMs = Infinity, retentionAckedMs = Infinity } = limits
  const { retentionBytes = Infinity, retentionMessages = Infinity } = limits
  const ageMs = now - arrivedAt
  const lifetimesMs = [
    retentionMs,
    retentionAckedMs,
    (ageMs * retentionBytes) / laterBytes,
    (ageMs * retentionMessages) / laterMessages,
  ]
  return lifetimesMs.some((lifetimeMs) => Math.abs(lifetimeMs - ageMs) < SOON_MS)
}
