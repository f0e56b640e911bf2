import { createHash, createHmac } from 'node:crypto'

/** What determines a webhook id besides the job id. */
export interface IdScope {
  readonly group: string
  /** The cluster and log epoch of the message. A message that was stored without a log epoch has none. */
  readonly origin?: string | undefined
}

interface Signed extends IdScope {
  readonly jobId: string
  readonly body: Uint8Array
  /** In milliseconds since the epoch. */
  readonly now: number
}

/** Returns the headers of Standard Webhooks, with one signature for each key, so that keys can rotate. */
export function webhookHeaders(
  { group, origin, jobId, body, now }: Signed,
  keys: readonly Buffer[],
): Record<string, string> {
  const parts = origin === undefined ? [group, jobId] : [group, jobId, origin]
  // A job id contains dots, which separate the parts of the signed content.
  const id = `msg_${createHash('sha256').update(parts.join('\n')).digest('hex').slice(0, 32)}`
  const timestamp = String(Math.floor(now / 1000))
  const signatures = keys.map(
    (key) => `v1,${createHmac('sha256', key).update(`${id}.${timestamp}.`).update(body).digest('base64')}`,
  )
  return {
    'webhook-id': id,
    'webhook-timestamp': timestamp,
    ...(signatures.length > 0 && { 'webhook-signature': signatures.join(' ') }),
  }
}
