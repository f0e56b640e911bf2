import type { MessageInput } from '@sluice/contracts'
import { ambiguitiesOf, BrokerError, hadFeature, type Recurrence } from '@sluice/domain'

/** Every release of the BullMQ backend gives its job schedulers this header. */
const BULLMQ_HEADER = 'bullmq'

/**
 * Rejects an ambiguous schedule. Below the feature level for that, it returns the same advice as warnings. A job scheduler
 * is never ambiguous, because BullMQ defines what its pattern and its time zone mean.
 * @throws BrokerError INVALID_REQUEST
 */
export function checkAmbiguities(
  recurrence: Recurrence,
  { headers }: MessageInput,
  featureLevel: number,
): readonly string[] {
  if (headers?.[BULLMQ_HEADER] !== undefined) return []
  const ambiguities = ambiguitiesOf(recurrence)
  const messages = ambiguities.map(({ message }) => message)
  if (ambiguities.length === 0 || !hadFeature(featureLevel, 'unambiguousSchedules')) return messages
  const advice = messages.length === 1 ? [] : ['Each of these suggestions changes one part, so combine them.']
  throw new BrokerError('INVALID_REQUEST', [...messages, ...advice].join(' '), {
    field: ambiguities[0]!.field,
  })
}
