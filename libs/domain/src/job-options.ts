import { asBuffer } from '@sluice/foundation'
import { type LeaseTerms, withLeaseChange } from './lease-terms.js'
import type { RecordData, RecordHeader } from './record-batch.js'
import { type RetryDefaults, withFirstDelay } from './retry-defaults.js'

/** Its value is a decimal string. A job with the priority 0 has no such header. */
export const PRIORITY_HEADER = 'sluice.priority'
/** Its value is a `RetryOptions` as JSON. */
export const RETRY_HEADER = 'sluice.retry'

/** The settings of its groups that a job overrides. */
export type RetryOptions = RetryDefaults

/** What a publisher chooses for one job. It needs the feature `jobOptions`. */
export interface JobOptions extends RetryOptions {
  readonly priority?: number | undefined
}

type Headed = Pick<RecordData, 'headers'>

export function jobOptionHeaders({ priority = 0, ...retry }: JobOptions): readonly RecordHeader[] {
  const text = JSON.stringify(retry)
  return [
    ...(priority === 0 ? [] : [{ key: PRIORITY_HEADER, value: Buffer.from(String(priority)) }]),
    ...(text === '{}' ? [] : [{ key: RETRY_HEADER, value: Buffer.from(text) }]),
  ]
}

export function priorityOf(record: Headed): number {
  return Number(textOf(record, PRIORITY_HEADER) ?? 0)
}

export function retryOptionsOf(record: Headed): RetryOptions | undefined {
  const text = textOf(record, RETRY_HEADER)
  return text === undefined ? undefined : (JSON.parse(text) as RetryOptions)
}

/** Returns a group's settings as they apply to one job, whose options act like a change of those settings. */
export function withRetryOptions(terms: LeaseTerms, options: RetryOptions | undefined): LeaseTerms {
  return options === undefined ? terms : withLeaseChange(terms, withFirstDelay(options, terms.retry))
}

function textOf({ headers }: Headed, name: string): string | undefined {
  for (const { key, value } of headers)
    if (key === name && value !== null) return asBuffer(value).toString('latin1')
  return undefined
}
