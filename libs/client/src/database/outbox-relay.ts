import { endsWithin } from '../consume/ends-within.js'
import { backOffMs } from '../requests/back-off.js'
import type { ClusterRequests } from '../requests/cluster-requests.js'
import { checker, mustBe, ofType } from '../value-checks.js'
import { awaitDrained } from './outbox-drained.js'
import { isName, OutboxTable } from './outbox-table.js'
import { OutboxTopic, type OutboxTopicParts } from './outbox-topic.js'
import type { Outbox, OutboxOptions } from './outbox.js'
import { SqlSession } from './sql-session.js'
import { guardMethods } from './transaction-guard.js'

/** The pause between polls within `ACTIVE_MS` of a publish in this process, within that time of finding rows, and otherwise. */
const POLL_MS = { local: 15, active: 50, idle: 500 }
const ACTIVE_MS = 2000
/** The number of topics that are published concurrently. Each uses a connection of the pool only briefly. */
const TOPICS_AT_ONCE = 8
/** The number of rounds after which a topic makes room for others that are waiting. */
const ROUNDS_PER_DRAIN = 10
/** How long `stop` waits for the requests in flight. */
const STOP_MS = 3000
/** A failure that persists is reported again after this many milliseconds. */
const REPORT_MS = 60_000

const checkOptions = checker(
  'outbox()',
  {
    topics: mustBe(
      'an array of one or more topic names',
      (value) => Array.isArray(value) && value.length > 0 && value.every(isName),
    ),
    onError: ofType('function'),
  },
  {},
)

interface RelayOwner {
  readonly outbox: string | undefined
  readonly requests: ClusterRequests
  /** The started relays, to which this one adds itself. */
  readonly running: Set<OutboxRelay>
}

interface Failures {
  readonly count: number
  readonly retryAt: number
  readonly error: unknown
  /** When each error code was last reported. */
  readonly reportedAt: Map<unknown, number>
}

/** Polls an outbox table for topics with rows, and publishes each topic separately, so that a failing one blocks no other. */
export class OutboxRelay implements Outbox {
  readonly #parts: OutboxTopicParts
  readonly #running: Set<OutboxRelay>
  readonly #topics = new Map<string, OutboxTopic>()
  /** The topics that have rows, in the order in which they are drained. */
  readonly #waiting = new Set<string>()
  readonly #draining = new Map<string, Promise<void>>()
  /** By topic. The empty name stands for the polls. */
  readonly #failures = new Map<string, Failures>()
  #run:
    | {
        readonly stopping: AbortController
        readonly aborting: AbortController
        readonly ended: Promise<void>
      }
    | undefined
  #wake: (() => void) | undefined
  #localAt = -Infinity
  #foundAt = -Infinity
  #errorCount = 0

  static {
    guardMethods(this.prototype)
  }

  /** @throws TypeError */
  constructor(pool: unknown, options: OutboxOptions, { outbox, requests, running }: RelayOwner) {
    // With only a warning, the relay would publish the messages of another application.
    if ('outbox' in Object(options))
      throw new TypeError('Set "outbox" in the options of new Sluice(), not of outbox().')
    checkOptions(options)
    const onError = options.onError ?? printError
    const report = (error: unknown): void => {
      this.#errorCount++
      try {
        onError(error)
      } catch (thrown) {
        printError(thrown)
      }
    }
    const session = SqlSession.ofPool(pool, 'The first argument of outbox()')
    this.#parts = { table: new OutboxTable(session, outbox, options.topics ?? undefined), requests, report }
    this.#running = running
  }

  async start(): Promise<void> {
    if (this.#run !== undefined) return
    const [stopping, aborting] = [new AbortController(), new AbortController()]
    const checked = this.#parts.table.backlog()
    const ended = checked.then(
      () => this.#poll(stopping.signal, aborting.signal),
      () => this.#forgetRun(),
    )
    this.#run = { stopping, aborting, ended }
    this.#running.add(this)
    await checked
  }

  async stop(): Promise<void> {
    const run = this.#run
    if (run === undefined) return
    run.stopping.abort()
    this.#wake?.()
    // A query that hangs is left behind. Whatever it does is safe, like the work of a second relay.
    if (!(await endsWithin(run.ended, STOP_MS))) run.aborting.abort()
    await Promise.all(Array.from(this.#topics.values(), (topic) => topic.close()))
    this.#topics.clear()
    this.#forgetRun()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** Polls quickly for a while, because this process has inserted a row that is about to be committed. */
  expectRows(): void {
    const now = performance.now()
    if (now - this.#localAt >= ACTIVE_MS) this.#wake?.()
    this.#localAt = now
  }

  drained(options: Parameters<Outbox['drained']>[0] = {}): Promise<void> {
    return awaitDrained(this.#parts.table, options, (topic) => this.#failures.get(topic)?.error)
  }

  async metrics(): Promise<string> {
    const ages = await this.#parts.table.backlog()
    const { count: failedCount } = await this.#parts.table.failed()
    const metric = (
      name: string,
      type: string,
      help: string,
      samples: readonly string[],
    ): readonly string[] => [
      `# HELP ${name} ${help}`,
      `# TYPE ${name} ${type}`,
      ...samples.map((sample) => name + sample),
    ]
    const topics = [...new Set([...this.#topics.keys(), ...ages.keys()])]
    const byTopic = (valueOf: (topic: string) => number | undefined): readonly string[] =>
      topics.map((topic) => `{topic=${JSON.stringify(topic)}} ${valueOf(topic) ?? 0}`)
    return [
      ...metric(
        'sluice_outbox_oldest_age_seconds',
        'gauge',
        'Age of the oldest unpublished message',
        byTopic((topic) => ages.get(topic)),
      ),
      ...metric(
        'sluice_outbox_published_messages_total',
        'counter',
        'Messages that this relay has published',
        byTopic((topic) => this.#topics.get(topic)?.publishedCount),
      ),
      ...metric('sluice_outbox_failed_messages', 'gauge', 'Rows in sluice.outbox_failed', [
        ` ${failedCount}`,
      ]),
      ...metric('sluice_outbox_errors_total', 'counter', 'Errors that this relay has reported', [
        ` ${this.#errorCount}`,
      ]),
      '',
    ].join('\n')
  }

  async #poll(stopping: AbortSignal, aborting: AbortSignal): Promise<void> {
    const startWaiting = (): void => {
      for (const topic of this.#waiting) {
        if (this.#draining.size >= TOPICS_AT_ONCE || stopping.aborted) return
        this.#waiting.delete(topic)
        this.#draining.set(topic, this.#drain(topic, stopping, aborting).then(startWaiting))
      }
    }
    while (!stopping.aborted) {
      const startedAt = performance.now()
      await this.#attempt('', aborting, async () => {
        for (const topic of (await this.#parts.table.backlog()).keys()) {
          if (this.#draining.has(topic) || !this.#mayRetry(topic)) continue
          this.#waiting.add(topic)
          this.#foundAt = performance.now()
        }
      })
      startWaiting()
      await this.#pause(stopping, performance.now() - startedAt)
    }
    await Promise.all(this.#draining.values())
  }

  async #drain(name: string, stopping: AbortSignal, aborting: AbortSignal): Promise<void> {
    const topic = this.#topics.get(name) ?? new OutboxTopic(name, this.#parts)
    this.#topics.set(name, topic)
    let rounds = 0
    const shouldContinue = (): boolean =>
      !stopping.aborted && (++rounds < ROUNDS_PER_DRAIN || this.#waiting.size === 0)
    await this.#attempt(name, aborting, () => topic.drain(shouldContinue, aborting))
    this.#draining.delete(name)
  }

  /** Runs a poll, or drains a topic. If it fails, it is reported, and `#mayRetry` is false until its backoff has ended. */
  async #attempt(name: string, aborting: AbortSignal, action: () => Promise<void>): Promise<void> {
    try {
      await action()
      this.#failures.delete(name)
    } catch (error) {
      const now = performance.now()
      const { count = 0, reportedAt = new Map<unknown, number>() } = this.#failures.get(name) ?? {}
      this.#failures.set(name, { count: count + 1, retryAt: now + backOffMs(count + 1), error, reportedAt })
      const code = (error as { readonly code?: unknown } | undefined)?.code
      if (aborting.aborted || now - (reportedAt.get(code) ?? -Infinity) < REPORT_MS) return
      reportedAt.set(code, now)
      this.#parts.report(error)
    }
  }

  #mayRetry(name: string): boolean {
    return performance.now() >= (this.#failures.get(name)?.retryAt ?? 0)
  }

  #pause(stopping: AbortSignal, pollMs: number): Promise<void> {
    const now = performance.now()
    const activity =
      now - this.#localAt < ACTIVE_MS ? 'local' : now - this.#foundAt < ACTIVE_MS ? 'active' : 'idle'
    // Polls are slow while an old snapshot, such as that of pg_dump, keeps the deleted rows in the table.
    const relievingMs = Math.min(2 * pollMs, POLL_MS.idle)
    const pauseMs = Math.max(POLL_MS[activity], relievingMs, (this.#failures.get('')?.retryAt ?? 0) - now)
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, stopping.aborted ? 0 : pauseMs)
      this.#wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }

  #forgetRun(): void {
    this.#run = undefined
    this.#running.delete(this)
  }
}

function printError(error: unknown): void {
  console.error('Sluice: outbox relay:', error)
}
