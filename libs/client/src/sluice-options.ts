import type { AroundHandler } from './consume/handler/handler-hook.js'
import type { Message } from './consume/message.js'
import { MESSAGES_MAX } from './consume/options.js'
import { isName } from './database/outbox-table.js'
import { hasTransaction } from './database/transaction-guard.js'
import { tagOf } from './publish/value-json.js'
import { isKeyText, type KeyFunction } from './requests/key-cache.js'
import type { SluiceError } from './sluice-error.js'
import { hintsFor } from './unknown-options.js'
import { type Check, checker, mustBe, number, ofType } from './value-checks.js'

/** The options of `new Sluice()`. */
export interface SluiceOptions {
  /**
   * The access key (API key) or token, for a cluster with access control. Default: the environment variable
   * `SLUICE_KEY`. A function is called for the first request, shortly before its token expires, and whenever the
   * cluster rejects its result.
   */
  readonly key?: string | KeyFunction | undefined
  /**
   * How long a request is retried while the cluster is unavailable, in milliseconds. Default 60,000, at most 300,000.
   */
  readonly timeoutMs?: number | undefined
  /**
   * How long a starting application waits for its cluster, in milliseconds, or `Infinity`. Only workers, `subscribe()`,
   * `createTopic()`, `queue.create()` and `schedule()` wait longer than `timeoutMs`. Default: `timeoutMs` if you set it, and
   * otherwise ten seconds, because the address may be wrong.
   */
  readonly startupTimeoutMs?: number | undefined
  /** The maximum number of messages in one produce request, 1 to 10,000. Default 1000. */
  readonly batchMessagesMax?: number | undefined
  /** The maximum size of one produce request, in bytes. A larger message is sent alone. Default 512 KiB. */
  readonly batchBytesMax?: number | undefined
  /**
   * How long a message waits for more messages to batch with (Kafka's `linger.ms`), in milliseconds. Default 0, which
   * batches the messages of one turn of the event loop.
   */
  readonly batchWaitMs?: number | undefined
  /**
   * The maximum size of the publish queue for all topics together, in bytes. When it is full, `publish` fails with
   * `QUEUE_FULL`. Default 64 MiB.
   */
  readonly queueBytesMax?: number | undefined
  /**
   * Producer ids from `createProducer`, by topic. With a fixed producer, a message's `id` also deduplicates across
   * restarts.
   */
  readonly producers?: Readonly<Record<string, number>> | undefined
  /** Called for every published message, and returns headers to add to it, for example for tracing. */
  readonly headers?: (() => Readonly<Record<string, string>>) | undefined
  /**
   * Wraps each attempt of every `work()` and `workBatch()` handler, for logs, metrics and tracing. It must call `run()`, which
   * resolves with the handler's result, or rejects if the attempt does not complete the job. For a batch, it is called once for each message.
   */
  readonly aroundHandler?: AroundHandler | undefined
  /**
   * Called with the handler's result once the cluster has confirmed that a job of `work()` or `workBatch()` is completed. A
   * stopping worker awaits it. Its error goes to the worker's `onError`, and does not affect the job.
   */
  readonly onCompleted?: ((message: Message, result: unknown) => unknown) | undefined
  /**
   * Like `onCompleted`, for every failed attempt that the cluster has confirmed. `message.isLastAttempt` is true if the job
   * has failed permanently. It is not called for a job that fails without a handler, as after a crash.
   */
  readonly onFailed?: ((message: Message, error: unknown) => unknown) | undefined
  /**
   * The correction to add to this machine's clock, as an NTP client reports it: −86,400,000 to 86,400,000 milliseconds.
   * The cluster applies it to messages that have a `timestamp`, for consumers that read in timestamp order. Default 0.
   */
  readonly clockOffsetMs?: number | undefined
  /**
   * The path of a PEM file with the CA certificates to trust for an `https:` address. Default: the certificates that
   * Node trusts.
   */
  readonly caFile?: string | undefined
  /**
   * The URL of an HTTP proxy that supports CONNECT, such as `http://user:password@proxy.example.com:3128`. Default: no
   * proxy, whatever the environment variables say.
   */
  readonly proxy?: string | URL | undefined
  /**
   * How messages are sent and received. With `auto`, the default, the client uses one WebSocket connection where the
   * cluster offers it, and HTTP otherwise. With `http`, it uses only HTTP.
   */
  readonly transport?: 'auto' | 'http' | undefined
  /**
   * The name of the outbox that this client writes to and relays, for applications or clusters that share a database.
   * Default: the outbox without a name.
   */
  readonly outbox?: string | undefined
  /** Called with the error before each retry of a request. */
  readonly onRetry?: ((error: SluiceError) => void) | undefined
}

/** Well below the ten minutes for which the cluster deduplicates a retried request. */
const TIMEOUT_MS_MAX = 300_000
const CLOCK_OFFSET_MS_MAX = 86_400_000

const CHECKS: Readonly<Record<keyof SluiceOptions, Check>> = {
  key: checkAccessKey,
  timeoutMs: checkTimeout,
  startupTimeoutMs: number(1, Infinity),
  batchMessagesMax: number(1, MESSAGES_MAX),
  batchBytesMax: number(1, Infinity),
  batchWaitMs: number(0, TIMEOUT_MS_MAX),
  queueBytesMax: number(1, Infinity),
  producers: mustBe('an object that maps topics to ids from createProducer()', isProducerMap),
  headers: ofType('function'),
  aroundHandler: ofType('function'),
  onCompleted: ofType('function'),
  onFailed: ofType('function'),
  clockOffsetMs: number(-CLOCK_OFFSET_MS_MAX, CLOCK_OFFSET_MS_MAX),
  caFile: ofType('string'),
  proxy: checkProxy,
  transport: mustBe('"auto" or "http"', (value) => value === 'auto' || value === 'http'),
  outbox: mustBe('1 to 200 letters, digits, dots, underscores or hyphens', isName),
  onRetry: ofType('function'),
}

const checkOptions = checker('new Sluice()', CHECKS, {
  ...hintsFor({
    'the first argument for the address': ['url', 'brokers', 'connection'],
    '"key"': ['apiKey', 'accessKey', 'token'],
    '"startupTimeoutMs"': ['connectTimeout', 'connectTimeoutMs', 'maxRetriesPerRequest'],
    '"batchWaitMs"': ['lingerMs'],
    '"batchMessagesMax" or "batchBytesMax"': ['batchSize'],
  }),
  retries: 'Requests are retried until "timeoutMs" has passed.',
  groupId: 'Set "group" in the options of work() or subscribe().',
})

/**
 * Rejects unknown options and invalid values.
 * @returns the options without those that are `null`
 * @throws TypeError, RangeError
 */
export function checkSluiceOptions(options: SluiceOptions): SluiceOptions {
  // The message names only the type, because a string in this place is probably an access key.
  if (tagOf(options) !== 'Object')
    throw new TypeError(`The options of new Sluice() must be an object, not ${tagOf(options).toLowerCase()}.`)
  if (hasTransaction(options))
    throw new TypeError(
      'new Sluice() cannot use a transaction. Pass it to publish(), publishAll() or cancel().',
    )
  checkOptions(options)
  const given = options as Record<string, unknown>
  return Object.fromEntries(Object.keys(CHECKS).map((name) => [name, given[name] ?? undefined]))
}

function checkTimeout(value: unknown, name: string): void {
  if (value === Infinity)
    throw new RangeError(
      `${name} must be a number from 1 to ${TIMEOUT_MS_MAX}. To wait for the cluster without a limit, set startupTimeoutMs to Infinity.`,
    )
  number(1, TIMEOUT_MS_MAX)(value, name)
}

/** The error message omits the value, which is a secret. */
function checkAccessKey(value: unknown, name: string): void {
  if (typeof value !== 'function' && !isKeyText(value))
    throw new TypeError(
      `${name} must be an access key: a string of printable ASCII characters on one line, or a function that returns one.`,
    )
}

/** The error message omits the value, which may contain a password. */
function checkProxy(value: unknown, name: string): void {
  if (typeof value !== 'string' && !(value instanceof URL))
    throw new TypeError(`${name} must be a URL such as http://127.0.0.1:3128.`)
}

function isProducerMap(value: unknown): boolean {
  const isId = (id: unknown): boolean => id === undefined || (Number.isSafeInteger(id) && Number(id) >= 0)
  return tagOf(value) === 'Object' && Object.values(value as object).every(isId)
}
