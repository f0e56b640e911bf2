import { types } from 'node:util'
import { shown } from '../shown.js'
import { invalidMessage } from '../sluice-error.js'
import { CANCEL_FOR_ONE_GROUP, hintsFor, rejectUnknownOptions, type OptionNames } from '../unknown-options.js'
import { JOB_OPTION_NAMES, type PerJobOptions } from './job-options.js'
import { tagOf } from './value-json.js'

/** The options of `publish()`. */
export interface PublishOptions extends PerJobOptions {
  /** The message key. Messages with the same key go to the same partition and keep their order. */
  readonly key?: string | Uint8Array | undefined
  /** String metadata that is stored with the value. */
  readonly headers?: Readonly<Record<string, string>> | undefined
  /**
   * The event time, as a `Date` or in milliseconds since the epoch. Default: the time when the cluster receives the
   * message.
   */
  readonly timestamp?: Date | number | undefined
  /**
   * The target partition, by number or by name such as `orders.2`. Default: chosen by message key, or round-robin without a
   * key.
   */
  readonly partition?: number | string | undefined
  /**
   * The idempotency key of the message, up to 200 characters: this producer stores the message only once within ten
   * minutes. Each `Sluice` object is a separate producer unless its `producers` option names one, so use `dedupKey` to
   * deduplicate across restarts.
   */
  readonly id?: string | undefined
  /**
   * The deduplication key, up to 200 characters. The topic stores only one message with this dedup key within its
   * `dedupWindowMs` (default ten minutes), whichever client publishes it. Handlers read it as `message.dedupKey`.
   */
  readonly dedupKey?: string | undefined
  /**
   * How long `dedupKey` rejects duplicates once the message is in the topic. `window` (default): for `dedupWindowMs`.
   * `finished`: until the job has completed, failed or been cancelled in `dedupGroup`, or is waiting past its deadline.
   * `removed`: until the job is cancelled, discarded or `unknown`.
   */
  readonly dedupUntil?: 'window' | 'finished' | 'removed' | undefined
  /** The group for `dedupUntil: 'finished'` or `'removed'`. Default `workers` if the topic has it, and otherwise all of its groups. */
  readonly dedupGroup?: string | undefined
  /**
   * The job is dead-lettered instead of started once this many milliseconds have passed since it was published, or since
   * its delay has ended. At most 366 days.
   */
  readonly expiresInMs?: number | undefined
  /** The deadline for starting the job, as a `Date` or in milliseconds since the epoch, instead of `expiresInMs`. */
  readonly expiresAt?: Date | number | undefined
  /**
   * When the publish resolves. `quorum`: when a majority of the replicas has the message on disk. `leader`: as soon as
   * the partition's leader has it on disk, which is faster, but loses the message if the leader fails before
   * replicating it. Default: the topic's setting, or `quorum`. A batch uses the strictest setting among its messages.
   */
  readonly acks?: 'quorum' | 'leader' | undefined
  /**
   * Publishes a null value, which Kafka consumers treat as the deletion of the key. The value must be `null` or empty.
   */
  readonly tombstone?: boolean | undefined
}

/** The options of `publish()` for a message that is appended to its topic later. Give `delayMs` or `deliverAt`. */
export interface DelayOptions extends PublishOptions {
  /** The delay in milliseconds, at most 366 days. */
  readonly delayMs?: number | undefined
  /** The time of delivery, as a `Date` or in milliseconds since the epoch. A time in the past means now. */
  readonly deliverAt?: Date | number | undefined
  /**
   * The delayed message's name, of up to 200 bytes, for `cancel()`. The message replaces a waiting message of the topic
   * that has the same name.
   */
  readonly scheduleId?: string | undefined
}

/** Options that certainly delay a message. */
export type WithDelay = DelayOptions & ({ readonly delayMs: number } | { readonly deliverAt: Date | number })

/** The options of `publish()` for a message that is published only if the application's transaction commits. */
export interface TransactionOptions extends Pick<
  DelayOptions,
  | 'key'
  | 'headers'
  | 'tombstone'
  | 'dedupKey'
  | 'dedupUntil'
  | 'dedupGroup'
  | 'expiresInMs'
  | 'expiresAt'
  | 'delayMs'
  | 'deliverAt'
  | 'scheduleId'
  | keyof PerJobOptions
> {
  /**
   * An open transaction of node-postgres, postgres.js, Kysely, Knex, Drizzle or Prisma. The message is inserted into the
   * outbox table, from which a relay publishes it. `key`, `headers`, `tombstone` and the dedup, delay and expiry options apply as usual.
   */
  readonly transaction: object
}

/** The options of `publishAll()` and `cancel()` that make them take effect only if the application's transaction commits. */
export interface InTransaction {
  /** An open transaction, as for `publish()`. */
  readonly transaction: object
}

/** The option of `publishAll()` that makes it return the ids of its jobs, in the order of the messages. */
export interface WithJobIds extends Partial<InTransaction> {
  /** Returns the ids of the jobs instead of their number. */
  readonly jobIds: true
}

/** Returns whether options have `transaction`. Even `undefined` counts, so that a missing transaction is an error. */
export function joinsTransaction(
  options: unknown,
  method: 'cancel()' | 'publishAll()',
  ...others: readonly string[]
): options is InTransaction {
  if (typeof options !== 'object' || options === null) return false
  const hints = method === 'publishAll()' ? PER_MESSAGE_HINTS : CANCEL_HINTS
  rejectUnknownOptions(options, { method, known: new Set(['transaction', ...others]), hints })
  return 'transaction' in options
}

/** A `deliverAt` number below this, the start of 1980, is probably in seconds. */
export const PLAUSIBLE_TIME_MIN_MS = 315_532_800_000

export const PUBLISH_OPTIONS: OptionNames = {
  method: 'publish()',
  toError: invalidMessage,
  known: new Set<keyof DelayOptions | 'transaction'>([
    'key',
    'headers',
    'timestamp',
    'partition',
    'id',
    'dedupKey',
    'dedupUntil',
    'dedupGroup',
    'expiresInMs',
    'expiresAt',
    'acks',
    'tombstone',
    'delayMs',
    'deliverAt',
    'scheduleId',
    'transaction',
    ...JOB_OPTION_NAMES,
  ]),
  hints: hintsFor({
    '"transaction"': ['db', 'tx', 'trx'],
    '"dedupKey"': ['jobId', 'messageId', 'msgID', 'idempotencyKey', 'singletonKey', 'unique'],
    '"delayMs" or "deliverAt"': ['delay', 'runAt', 'startAfter', 'eta', 'countdown'],
    '"expiresInMs" or "expiresAt"': ['ttl', 'expiration'],
    '"headers"': ['attributes'],
    'schedule()': ['repeat', 'cron', 'every'],
  }),
}

export const PUBLISH_ALL_OPTIONS: OptionNames = {
  method: 'A message of publishAll()',
  toError: invalidMessage,
  known: new Set(['value', ...PUBLISH_OPTIONS.known]),
  hints: PUBLISH_OPTIONS.hints,
}

const PER_MESSAGE_HINTS = Object.fromEntries(
  Array.from(PUBLISH_OPTIONS.known, (name) => [name, 'Set it in each message.']),
)
const CANCEL_HINTS = { group: CANCEL_FOR_ONE_GROUP, forAllGroups: CANCEL_FOR_ONE_GROUP }

/**
 * Rejects publish options whose values JSON would alter or drop. `null` counts as absent. Ranges and lengths are left
 * for the cluster to check.
 * @throws SluiceError INVALID_MESSAGE
 */
export function checkPublishOptions(options: unknown, names: OptionNames): void {
  if (typeof options !== 'object' || options === null)
    throw invalidMessage(`${names.method} expects an object such as { key: 'a' }, not ${shown(options)}`)
  rejectUnknownOptions(options, names)
  const { key, headers, partition, id, dedupKey, dedupUntil, dedupGroup, acks, tombstone } =
    options as Record<keyof PublishOptions, unknown>
  if (isGiven(key) && typeof key !== 'string' && bytesOf(key) === undefined)
    throw invalid('key', 'a string or bytes', key)
  if (isGiven(headers)) checkHeaders(headers)
  if (isGiven(partition) && typeof partition !== 'string' && !Number.isInteger(partition))
    throw invalid('partition', 'the number or the name of a partition', partition)
  if (isGiven(id) && typeof id !== 'string') throw invalid('id', 'a string', id)
  if (isGiven(dedupKey ?? dedupUntil ?? dedupGroup)) checkDedup(options)
  if (isGiven(acks) && acks !== 'quorum' && acks !== 'leader')
    throw invalid('acks', "'quorum' or 'leader'", acks)
  if (isGiven(tombstone) && typeof tombstone !== 'boolean') throw invalid('tombstone', 'a boolean', tombstone)
  const { delayMs, deliverAt, scheduleId, expiresInMs, expiresAt } = options as Record<
    keyof DelayOptions,
    unknown
  >
  if (isGiven(delayMs ?? deliverAt ?? scheduleId)) checkDelay({ delayMs, deliverAt, scheduleId })
  if (isGiven(expiresInMs ?? expiresAt)) checkExpiry(expiresInMs, expiresAt)
}

function checkExpiry(inMs: unknown, at: unknown): void {
  if (isGiven(inMs) && isGiven(at)) throw invalidMessage('expiresInMs cannot be combined with expiresAt')
  if (isGiven(inMs) && !(Number.isFinite(inMs) && Number(inMs) > 0))
    throw invalid('expiresInMs', 'a positive number of milliseconds', inMs)
  if (isGiven(at) && !((typeof at === 'number' || types.isDate(at)) && Number(at) >= PLAUSIBLE_TIME_MIN_MS))
    throw invalid('expiresAt', 'a Date or milliseconds (not seconds) since the epoch, from 1980 on', at)
}

function checkDedup({
  dedupKey,
  dedupUntil,
  dedupGroup,
  scheduleId,
}: Partial<Record<keyof DelayOptions, unknown>>): void {
  if (!isGiven(dedupKey)) throw invalidMessage('dedupUntil and dedupGroup need dedupKey')
  if (typeof dedupKey !== 'string') throw invalid('dedupKey', 'a string', dedupKey)
  if (isGiven(scheduleId))
    throw invalidMessage(
      'dedupKey cannot be combined with scheduleId: a dedup key keeps the waiting message, and scheduleId replaces it',
    )
  const isUnique = dedupUntil === 'finished' || dedupUntil === 'removed'
  if (isGiven(dedupUntil) && dedupUntil !== 'window' && !isUnique)
    throw invalid('dedupUntil', "'window', 'finished' or 'removed'", dedupUntil)
  if (!isGiven(dedupGroup)) return
  if (typeof dedupGroup !== 'string') throw invalid('dedupGroup', 'a string', dedupGroup)
  if (!isUnique) throw invalidMessage("dedupGroup needs dedupUntil: 'finished' or 'removed'")
}

function checkDelay({
  delayMs,
  deliverAt,
  scheduleId,
}: Record<'delayMs' | 'deliverAt' | 'scheduleId', unknown>): void {
  if (isGiven(delayMs) === isGiven(deliverAt))
    throw invalidMessage(
      isGiven(delayMs)
        ? 'delayMs cannot be combined with deliverAt'
        : 'scheduleId needs delayMs or deliverAt',
    )
  if (isGiven(scheduleId) && typeof scheduleId !== 'string')
    throw invalid('scheduleId', 'a string', scheduleId)
  if (isGiven(delayMs) && !Number.isFinite(delayMs))
    throw invalid('delayMs', 'a number of milliseconds', delayMs)
  if (!isGiven(deliverAt) || types.isDate(deliverAt)) return
  if (typeof deliverAt !== 'number' || (deliverAt > 0 && deliverAt < PLAUSIBLE_TIME_MIN_MS))
    throw invalid('deliverAt', 'a Date or milliseconds (not seconds) since the epoch', deliverAt)
}

/** @throws SluiceError INVALID_MESSAGE */
export function checkHeaders(headers: unknown): void {
  if (tagOf(headers) !== 'Object')
    throw invalid('headers', 'a plain object (Object.fromEntries converts a Map or Headers)', headers)
  const fields = headers as Record<string, unknown>
  for (const name in fields) {
    const value = fields[name]
    // JSON writes a Date or a URL as a string.
    if (isGiven(value) && typeof value !== 'string' && !isWrittenAsString(value))
      throw invalid(`the header ${name}`, 'a string', value)
  }
}

/** A view of the bytes of an `ArrayBuffer`, a `DataView` or a typed array; `undefined` for any other value. @internal */
export function bytesOf(value: unknown): Buffer | undefined {
  if (ArrayBuffer.isView(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  return types.isAnyArrayBuffer(value) ? Buffer.from(value) : undefined
}

function isWrittenAsString(value: unknown): boolean {
  return typeof (value as { toJSON?: () => unknown }).toJSON?.() === 'string'
}

function isGiven(value: unknown): boolean {
  return value !== undefined && value !== null
}

function invalid(name: string, expected: string, value: unknown): Error {
  return invalidMessage(`${name} must be ${expected}, not ${shown(value)}`)
}
