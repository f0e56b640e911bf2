/// <reference lib="esnext.disposable" preserve="true" />
import { inspect } from 'node:util'
import { BrokerProcess } from './broker-process.js'
import { awaitDrained } from './drained.js'
import type { DrainedRequest } from './messages.js'
import { TestBrokerError } from './test-broker-error.js'

export {
  createTestMessage,
  type Settlement,
  type TestMessage,
  type TestMessageOptions,
} from '@sluice/client/testing'
export { TestBrokerError, type TestBrokerErrorCode } from './test-broker-error.js'

export interface TestBrokerOptions {
  /** Port on which the broker listens. Default: a free port. */
  readonly port?: number | undefined
  /** Number of brokers to start, for tests whose topics need a replication factor above 1. Default 1. */
  readonly brokers?: number | undefined
  /** Settings, named as in `.env.example`. The test's own environment and `.env` are not used. */
  readonly env?: Readonly<Record<string, string>> | undefined
  /** Receives each line of the broker's log. */
  readonly onLog?: ((line: string) => void) | undefined
}

export interface DrainedOptions {
  /** How long to wait for the consumer group to finish all messages, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number | undefined
}

export interface TestBroker {
  /** URL of the broker, such as `http://127.0.0.1:41234`. */
  readonly url: string
  /** Bootstrap servers for Kafka clients, one for each broker, such as `['127.0.0.1:41235']`. */
  readonly kafkaBrokers: string[]
  /**
   * Resolves when the consumer group has no lag in the topic: each message is acknowledged or dead-lettered. It also
   * waits for the group to be created.
   *
   * @throws TestBrokerError NOT_DRAINED (with the remaining lag), INVALID_ARGUMENT, STOPPED or CRASHED
   */
  readonly drained: (topic: string, group: string, options?: DrainedOptions) => Promise<void>
  /**
   * Stops the broker and deletes its files. May be called more than once.
   * @throws TestBrokerError CRASHED if the broker had already exited unexpectedly
   */
  readonly stop: () => Promise<void>
  readonly [Symbol.asyncDispose]: () => Promise<void>
}

/** The hidden member with which the Python client's fixtures relay an outbox. */
const TEST_OUTBOX: symbol = Symbol.for('sluice.testOutbox')
const DRAINED_TIMEOUT_MS = 30_000
const DRAINED_TIMEOUT_MS_MAX = 2 ** 31 - 1

/**
 * Starts a real, empty Sluice with its own PostgreSQL server in a temporary folder. It runs in a child process, so fake
 * timers and mocks do not affect it, and it cleans up however the calling process exits. A group that sets no
 * retry delay retries immediately there.
 *
 * @throws TestBrokerError INVALID_ARGUMENT or START_FAILED; no process is left running
 */
export async function startTestBroker(options: TestBrokerOptions = {}): Promise<TestBroker> {
  const { port, brokers, env, onLog } = options
  const child = new BrokerProcess(
    {
      ...env,
      ...(port === undefined ? {} : { SLUICE_PORT: String(checkInteger('port', port, 65_535)) }),
      ...(brokers === undefined ? {} : { SLUICE_BROKER_COUNT: String(checkInteger('brokers', brokers, 99)) }),
    },
    onLog,
  )
  const stop = (): Promise<void> => child.stop()
  return {
    ...(await child.started()),
    async drained(topic, group, wait) {
      await child.request({ kind: 'drained', ...drainedRequest(topic, group, wait) })
    },
    [TEST_OUTBOX]: {
      relay: (rows: string) => child.request({ kind: 'relay', rows }),
      schema: () => child.request({ kind: 'schema' }),
    },
    stop,
    [Symbol.asyncDispose]: stop,
  }
}

/**
 * Resolves when the consumer group has acknowledged or dead-lettered every message of the topic. Use it instead of
 * `broker.drained` in a test that has only the broker's URL, for example from a global setup. It needs real timers.
 * @param sluice a client connected to that broker
 */
export async function drained(
  sluice: { request(method: 'GET', path: string): Promise<Readonly<Record<string, unknown>>> },
  topic: string,
  group: string,
  options?: DrainedOptions,
): Promise<void> {
  if (typeof (sluice as Partial<typeof sluice> | undefined)?.request !== 'function')
    throw new TestBrokerError('INVALID_ARGUMENT', 'The first argument of drained() must be a Sluice client.')
  await awaitDrained(sluice, drainedRequest(topic, group, options))
}

function drainedRequest(
  topic: string,
  group: string,
  { timeoutMs = DRAINED_TIMEOUT_MS }: DrainedOptions = {},
): DrainedRequest {
  if (![topic, group].every((name) => typeof name === 'string' && name !== ''))
    throw new TestBrokerError(
      'INVALID_ARGUMENT',
      'drained() takes the name of a topic and the name of a group.',
    )
  return { topic, group, timeoutMs: checkInteger('timeoutMs', timeoutMs, DRAINED_TIMEOUT_MS_MAX) }
}

function checkInteger(name: string, value: number, max: number): number {
  if (Number.isInteger(value) && value >= 1 && value <= max) return value
  throw new TestBrokerError(
    'INVALID_ARGUMENT',
    `${name} must be an integer from 1 to ${max}, not ${inspect(value)}.`,
  )
}
