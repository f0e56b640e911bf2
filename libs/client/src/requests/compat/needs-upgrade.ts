import { SluiceError } from '../../sluice-error.js'

/**
 * How Sluice 0.4.0 begins its rejection of a later feature, by field. It has no code for this, and later versions
 * reject an invalid value with the same code and field. They report a missing feature as UNSUPPORTED_VERSION.
 */
const REJECTIONS = new Map([
  ...['log_epoch', 'results', 'progress', 'cancel_schedule_id', 'dedup_until', 'dedup_group', 'ticket'].map(
    (field) => [field, 'unknown field'] as const,
  ),
  ['discard', 'unknown field'],
  ['expires_in_ms', 'unknown field'],
  ['expires_at', 'unknown field'],
  ['dedup_key', 'dedup_key cannot be combined with a delay'],
  ['source', 'source cannot be combined with message_id or dedup_key'],
])

/** Returns whether an older cluster has rejected a job's result or progress, or a row of the outbox, as too new. */
export function needsUpgrade(error: unknown): boolean {
  if (!(error instanceof SluiceError) || error.code !== 'INVALID_REQUEST') return false
  const start = REJECTIONS.get(withoutIndex(String(error.response['field'])))
  return start !== undefined && withoutIndex(error.message).startsWith(start)
}

/** Removes a prefix such as `messages[3].` from a field or an error message. */
export function withoutIndex(text: string): string {
  return text.replace(/^messages\[\d+\][.:] ?/, '')
}
