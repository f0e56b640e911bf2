import { shown } from '../shown.js'
import { invalidMessage } from '../sluice-error.js'

/** A job's own options, for `publish()`, a message of `publishAll()` and `schedule()`. */
export interface PerJobOptions {
  /** A signed 32-bit integer. Workers in the order `any` receive a partition's jobs with a higher priority first. Default 0. */
  readonly priority?: number | null | undefined
  /** The job's attempts in each group, from 1 to 100, including the first. Like the retry options, it overrides the group's setting. */
  readonly maxDeliveries?: number | undefined
  /** Shorthand for `retryDelayMs`, `retryBackoff: 'exponential'` and `retryJitter: true`. */
  readonly backoffMs?: number | undefined
  /** Delay before the job is redelivered after a failure, in milliseconds. At most one day. */
  readonly retryDelayMs?: number | undefined
  /** `exponential` doubles the retry delay after each attempt. If neither the job nor the group has a delay, it starts at one second. */
  readonly retryBackoff?: 'fixed' | 'exponential' | undefined
  /** The maximum retry delay with exponential backoff, in milliseconds. At most one day. */
  readonly retryDelayMaxMs?: number | undefined
  /** Shortens each retry delay by a random amount of up to half. */
  readonly retryJitter?: boolean | undefined
}

export interface JobOption {
  readonly name: keyof PerJobOptions
  /** The name in the HTTP API and the outbox. */
  readonly field: string
  readonly type:
    | { readonly min: number; readonly max: number }
    | { readonly choices: readonly (string | boolean)[] }
}

/** By their names in the HTTP API. */
export type JobOptionFields = Readonly<Record<string, unknown>>

const DAY_MS = 86_400_000

/** It must match the table in `@sluice/domain`. A new row changes the outbox's schema. */
export const JOB_OPTIONS: readonly JobOption[] = [
  { name: 'priority', field: 'priority', type: { min: -(2 ** 31), max: 2 ** 31 - 1 } },
  { name: 'maxDeliveries', field: 'max_deliveries', type: { min: 1, max: 100 } },
  { name: 'retryDelayMs', field: 'retry_delay_ms', type: { min: 0, max: DAY_MS } },
  { name: 'retryBackoff', field: 'retry_backoff', type: { choices: ['fixed', 'exponential'] } },
  { name: 'retryDelayMaxMs', field: 'retry_delay_max_ms', type: { min: 0, max: DAY_MS } },
  { name: 'retryJitter', field: 'retry_jitter', type: { choices: [true, false] } },
]
const BACKOFF = { name: 'backoffMs', type: { min: 1, max: DAY_MS } } as const

export const JOB_OPTION_NAMES: ReadonlySet<keyof PerJobOptions> = new Set(
  [...JOB_OPTIONS, BACKOFF].map(({ name }) => name),
)

/** Validates a job's options. Returns `undefined` if it has none. @throws SluiceError INVALID_MESSAGE */
export function jobOptionFields(options: PerJobOptions): JobOptionFields | undefined {
  if (!mayHaveJobOptions(options)) return undefined
  let fields: Record<string, unknown> | undefined
  for (const option of JOB_OPTIONS) {
    const value = checkedValue(options, option)
    if (value === undefined || (value === 0 && option.field === 'priority')) continue
    fields ??= {}
    fields[option.field] = value
  }
  const backoffMs = checkedValue(options, BACKOFF)
  if (backoffMs === undefined) return fields
  if (fields?.['retry_delay_ms'] !== undefined)
    throw invalidMessage(
      'backoffMs and retryDelayMs both set the first retry delay. Pass only one of them. To change a listed schedule, set retryDelayMs, or pass retryDelayMs: undefined with backoffMs.',
    )
  return { retry_delay_ms: backoffMs, retry_backoff: 'exponential', retry_jitter: true, ...fields }
}

/** Returns the options among the fields of a response. */
export function jobOptionsOf(response: object): object {
  const options = JOB_OPTIONS.map(({ name, field }) => [name, (response as JobOptionFields)[field]] as const)
  return Object.fromEntries(options.filter(([, value]) => value !== undefined))
}

export function describeType(type: JobOption['type']): string {
  return 'min' in type ? `an integer from ${type.min} to ${type.max}` : type.choices.join(' or ')
}

/** Listing a message's few properties is faster than looking up each option, but misses the getters of a class. */
function mayHaveJobOptions(options: object): boolean {
  if (options.constructor !== Object) return true
  for (const name in options) if (JOB_OPTION_NAMES.has(name as keyof PerJobOptions)) return true
  return false
}

function checkedValue(options: PerJobOptions, { name, type }: Omit<JobOption, 'field'>): unknown {
  const value: unknown = options[name] ?? undefined
  if (value === undefined || hasType(value, type)) return value
  throw invalidMessage(`${name} must be ${describeType(type)}, not ${shown(value)}`)
}

function hasType(value: unknown, type: JobOption['type']): boolean {
  if ('choices' in type) return type.choices.some((choice) => choice === value)
  return Number.isInteger(value) && Number(value) >= type.min && Number(value) <= type.max
}
