import { tagOf } from './publish/value-json.js'
import { shown } from './shown.js'
import type { SluiceError } from './sluice-error.js'
import { type OptionNames, warnOfUnknownOptions } from './unknown-options.js'

export interface SluiceOptions {
  /** Access key, for a cluster with access control. Default: what SLUICE_KEY says. */
  readonly key?: string | undefined
  /**
   * How long a call is repeated while the cluster cannot serve it, milliseconds. Default 60,000, at most 300,000. Ten seconds
   * at most while nothing has ever answered: the address may be wrong.
   */
  readonly timeoutMs?: number | undefined
  /** Messages in one produce call at most, 1 to 10,000. Default 1000. */
  readonly batchMessagesMax?: number | undefined
  /** Bytes in one produce call at most; a larger message travels alone. Default 512 KiB. */
  readonly batchBytesMax?: number | undefined
  /** How long a message may wait for others to travel with, milliseconds. Default 0: only for those of the same moment. */
  readonly batchWaitMs?: number | undefined
  /** Bytes that may wait to be published, of all topics together. Beyond it `publish` fails with QUEUE_FULL. Default 64 MiB. */
  readonly queueBytesMax?: number | undefined
  /** Producers of `createProducer` by topic, so that the `id` of a message counts over restarts. */
  readonly producers?: Readonly<Record<string, number>> | undefined
  /** Headers for every message, asked for when it is published: for tracing, for example. */
  readonly headers?: (() => Readonly<Record<string, string>>) | undefined
  /**
   * What is to be added to this machine's clock, as an NTP client says, −86,400,000 to 86,400,000 milliseconds. It travels with
   * messages that have a `timestamp`, for readers that want them in the order of time. Default 0.
   */
  readonly clockOffsetMs?: number | undefined
  /**
   * Path of a file with certificates (PEM) of those who may certify the cluster, for an address that begins with `https:`.
   * Default: those that Node trusts.
   */
  readonly caFile?: string | undefined
  /** Told of every failure after which a call is made again. */
  readonly onRetry?: ((error: SluiceError) => void) | undefined
}

/** The cluster recognizes a retried request for ten minutes. */
const TIMEOUT_MS_MAX = 300_000
const MESSAGES_PER_REQUEST_MAX = 10_000
const CLOCK_OFFSET_MS_MAX = 86_400_000

/** @throws TypeError, RangeError */
type Check = (name: string, value: unknown) => void

const CHECKS: Readonly<Record<keyof SluiceOptions, Check>> = {
  key: checkAccessKey,
  timeoutMs: between(1, TIMEOUT_MS_MAX),
  batchMessagesMax: between(1, MESSAGES_PER_REQUEST_MAX),
  batchBytesMax: between(1, Infinity),
  batchWaitMs: between(0, TIMEOUT_MS_MAX),
  queueBytesMax: between(1, Infinity),
  producers: checkProducers,
  headers: ofType('function'),
  clockOffsetMs: between(-CLOCK_OFFSET_MS_MAX, CLOCK_OFFSET_MS_MAX),
  caFile: ofType('string'),
  onRetry: ofType('function'),
}

const USE_ADDRESS = 'Pass the address as the first argument.'
const USE_KEY = 'Use "key".'
const NAMES: OptionNames = {
  method: 'new Sluice()',
  known: new Set(Object.keys(CHECKS)),
  hints: {
    url: USE_ADDRESS,
    brokers: USE_ADDRESS,
    connection: USE_ADDRESS,
    apiKey: USE_KEY,
    accessKey: USE_KEY,
    token: USE_KEY,
    retries: 'Requests are retried until "timeoutMs" has passed.',
    lingerMs: 'Use "batchWaitMs".',
    batchSize: 'Use "batchMessagesMax" or "batchBytesMax".',
    groupId: 'Set "group" in the options of work() or subscribe().',
  },
}

/**
 * Warns of unknown options, and rejects invalid values.
 * @returns the options without those that are `null`
 * @throws TypeError, RangeError
 */
export function checkSluiceOptions(options: SluiceOptions): SluiceOptions {
  if (tagOf(options) !== 'Object')
    throw new TypeError(`the options of new Sluice() must be an object, not ${tagOf(options).toLowerCase()}`)
  warnOfUnknownOptions(options, NAMES)
  const given: Record<string, unknown> = {}
  for (const [name, check] of Object.entries(CHECKS)) {
    const value = (options as Record<string, unknown>)[name] ?? undefined
    if (value !== undefined) check(name, value)
    given[name] = value
  }
  return given
}

function between(min: number, max: number): Check {
  const range = max === Infinity ? `of at least ${min}` : `from ${min} up to ${max}`
  return (name, value) => {
    if (typeof value !== 'number' || !(value >= min && value <= max))
      throw new RangeError(`${name} must be a number ${range}, not ${shown(value)}`)
  }
}

function ofType(type: 'string' | 'function'): Check {
  return (name, value) => {
    if (typeof value !== type) throw new TypeError(`${name} must be a ${type}, not ${shown(value)}`)
  }
}

/** The message leaves out the value, which is a secret. */
function checkAccessKey(name: string, value: unknown): void {
  if (typeof value !== 'string' || !/^[ -~]*$/.test(value.trim()))
    throw new TypeError(`${name} must be an access key: a string of printable ASCII characters on one line`)
}

function checkProducers(name: string, value: unknown): void {
  const isId = (id: unknown): boolean =>
    id === undefined || /^\d+$/.test(typeof id === 'string' ? id : shown(id))
  if (tagOf(value) !== 'Object' || !Object.values(value as object).every(isId))
    throw new TypeError(`${name} must map topics to ids from createProducer(), not ${shown(value)}`)
}
