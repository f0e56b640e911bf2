/// <reference lib="esnext.disposable" preserve="true" />
import { BrokerProcess } from './broker-process.js'
import { TestBrokerError } from './test-broker-error.js'

export { TestBrokerError, type TestBrokerErrorCode } from './test-broker-error.js'

export interface TestBrokerOptions {
  /** Default: a free port. */
  readonly port?: number | undefined
  /** Number of brokers, for topics that ask for a replication factor. Default 1. */
  readonly brokers?: number | undefined
  /** Settings, named as in `.env.example`. Those of the test's own environment and of `.env` are not used. */
  readonly env?: Readonly<Record<string, string>> | undefined
  /** Receives each line of the broker's log. */
  readonly onLog?: ((line: string) => void) | undefined
}

export interface TestBroker {
  /** Such as `http://127.0.0.1:41234`. */
  readonly url: string
  /**
   * Resolves when the group has no lag in the topic: each message is acknowledged or dead-lettered. It also waits for the group
   * to be created.
   *
   * @param options.timeoutMs default 30,000
   * @throws TestBrokerError NOT_DRAINED, with what is left; INVALID_ARGUMENT, STOPPED, CRASHED
   */
  readonly drained: (
    topic: string,
    group: string,
    options?: { readonly timeoutMs?: number | undefined },
  ) => Promise<void>
  /**
   * Resolves when the broker's processes and files are gone. May be called twice.
   * @throws TestBrokerError CRASHED when the broker had ended before
   */
  readonly stop: () => Promise<void>
  readonly [Symbol.asyncDispose]: () => Promise<void>
}

const DRAINED_TIMEOUT_MS = 30_000
const DRAINED_TIMEOUT_MS_MAX = 2 ** 31 - 1

/**
 * Starts a real, empty Sluice with its own PostgreSQL, in a temporary folder. It runs in a child process, where fake timers
 * and mocks do not reach it, and which cleans up when this process ends in any way.
 *
 * @throws TestBrokerError START_FAILED, with nothing left running
 */
export async function startTestBroker(options: TestBrokerOptions = {}): Promise<TestBroker> {
  const { port, brokers, env, onLog } = options
  const child = new BrokerProcess(
    {
      ...env,
      ...(port === undefined ? {} : { SLUICE_PORT: String(port) }),
      ...(brokers === undefined ? {} : { SLUICE_BROKER_COUNT: String(brokers) }),
    },
    onLog,
  )
  const stop = (): Promise<void> => child.stop()
  return {
    url: await child.started(),
    drained: async (topic, group, { timeoutMs = DRAINED_TIMEOUT_MS } = {}) => {
      if (!isName(topic) || !isName(group))
        throw new TestBrokerError(
          'INVALID_ARGUMENT',
          'drained() takes the name of a topic and the name of a group.',
        )
      if (!Number.isInteger(timeoutMs) || timeoutMs < 1 || timeoutMs > DRAINED_TIMEOUT_MS_MAX)
        throw new TestBrokerError(
          'INVALID_ARGUMENT',
          `timeoutMs must be an integer from 1 to ${DRAINED_TIMEOUT_MS_MAX}, not ${timeoutMs}.`,
        )
      await child.request({ topic, group, timeoutMs })
    },
    stop,
    [Symbol.asyncDispose]: stop,
  }
}

function isName(value: unknown): boolean {
  return typeof value === 'string' && value !== ''
}
