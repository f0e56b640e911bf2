import { ALL_PRIORITIES } from './delivery-order.js'
import { asBuffer } from '@sluice/foundation'
import { ORIGIN_HEADER } from './dead-letter-origin.js'
import { GROUP_SETTINGS, type GroupSetting } from './group-settings.js'
import { type LeaseTerms, withLeaseChange } from './lease-terms.js'
import type { RecordData, RecordHeader } from './record-batch.js'
import { type RetryDefaults, withImpliedRetry } from './retry-defaults.js'

/** Its value is a decimal string. A job with the priority 0 has no such header. */
export const PRIORITY_HEADER = 'sluice.priority'
/** Its value is a `RetryOptions` as JSON. */
export const RETRY_HEADER = 'sluice.retry'

/** The settings of its groups that a job overrides. */
export type RetryOptions = RetryDefaults

/** What a publisher chooses for one job. */
export interface JobOptions extends RetryOptions {
  readonly priority?: number | undefined
}

/** `field` names the option in the HTTP API and the outbox, and in camelCase in the client library. */
type Definition = Required<Pick<GroupSetting, 'type' | 'field' | 'request' | 'response' | 'flag'>>

/** Headers and the schedule log store the keys, and idempotency keys depend on their order, so only append rows. */
const TABLE = {
  priority: {
    type: { kind: 'count', ...ALL_PRIORITIES },
    field: 'priority',
    request:
      "A group with `ack: each` and `order: any` receives a partition's jobs with a higher priority first. The default is 0.",
    response: 'The priority of the job. Absent if it is 0.',
    flag: ['--priority <number>', 'priority of each job; a higher one runs first (default: 0)'],
  },
  deliveriesMax: {
    // The bound is below a group's, so that one publisher cannot keep a group busy for long.
    type: { ...GROUP_SETTINGS.deliveriesMax.type, max: 100 },
    field: 'max_deliveries',
    request:
      "The number of failed deliveries after which the job is dead-lettered. It overrides each group's setting.",
    response: "The job's own delivery limit.",
    flag: ['--max-deliveries <number>', GROUP_SETTINGS.deliveriesMax.flag[1]],
  },
  retryDelayMs: overrideOf(GROUP_SETTINGS.retryDelayMs),
  retryBackoff: overrideOf(GROUP_SETTINGS.retryBackoff),
  retryDelayMsMax: overrideOf(GROUP_SETTINGS.retryDelayMsMax),
  retryJitter: overrideOf(GROUP_SETTINGS.retryJitter),
} as const satisfies Record<keyof JobOptions, Definition>

function overrideOf<Field extends string>({
  type,
  field,
  response,
  flag,
}: Definition & { readonly field: Field }): Definition & { readonly field: Field } {
  const description = `${response} It overrides each group's setting for this job.`
  return { type, field, request: description, response: description, flag }
}

type Key = keyof typeof TABLE
export type JobOption = Definition & { readonly key: Key }
export type JobOptionFields = {
  readonly [K in Key as (typeof TABLE)[K]['field']]?: NonNullable<JobOptions[K]>
}

export const JOB_OPTIONS: readonly JobOption[] = (Object.keys(TABLE) as Key[]).map((key) => ({
  ...TABLE[key],
  key,
}))

/** Collects validated values in their stored form, which omits the priority 0. Returns `undefined` if there are none. */
export function toJobOptions(valueOf: (option: JobOption) => unknown): JobOptions | undefined {
  let options: Record<string, unknown> | undefined
  for (const option of JOB_OPTIONS) {
    const value = valueOf(option)
    if (value === undefined || (value === 0 && option.field === 'priority')) continue
    options ??= {}
    options[option.key] = value
  }
  return options
}

export function toJobOptionFields(options: JobOptions = {}): JobOptionFields {
  const fields = JOB_OPTIONS.map(({ key, field }) => [field, options[key]] as const)
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined))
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

/** Returns the options with which a job, or the original of a dead letter, was published. */
export function publishedOptionsOf(record: Headed): JobOptions | undefined {
  const priority = priorityOf(record)
  const text = textOf(record, RETRY_HEADER)
  if (priority === 0 && text === undefined) return undefined
  return { ...(priority !== 0 && { priority }), ...(JSON.parse(text ?? '{}') as RetryOptions) }
}

/** A dead letter keeps the header only for its redrive: the workers of a dead-letter topic follow their own settings. */
export function retryOptionsOf(record: Headed): RetryOptions | undefined {
  const text = textOf(record, RETRY_HEADER)
  if (text === undefined || (textOf(record, ORIGIN_HEADER) ?? '') !== '') return undefined
  return JSON.parse(text) as RetryOptions
}

/** Returns a group's settings as they apply to one job, whose options act like a change of those settings. */
export function withRetryOptions(
  terms: LeaseTerms,
  options: RetryOptions | undefined,
  givenKeys: readonly string[] | undefined,
): LeaseTerms {
  return options === undefined
    ? terms
    : withLeaseChange(terms, withImpliedRetry(options, terms.retry, givenKeys))
}

function textOf({ headers }: Headed, name: string): string | undefined {
  for (const { key, value } of headers)
    if (key === name && value !== null) return asBuffer(value).toString('latin1')
  return undefined
}
