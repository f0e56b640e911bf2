import { setTimeout as delay } from 'node:timers/promises'
import type { Result } from '../consume/handler/batch-results.js'
import type { Consumer } from '../consume/consumer.js'
import type { Delivery } from '../consume/held/delivery.js'
import type { Batch } from '../consume/held/held-deliveries.js'
import type { Message } from '../consume/message.js'
import { backOffMs } from '../requests/back-off.js'
import { isCode } from '../sluice-error.js'
import { applyBatch, isRunning, type Rollback, stopIfAsked } from './inbox-batches.js'
import { InboxCancellations } from './inbox-cancellations.js'
import { claim, type Run } from './inbox-claims.js'
import { InboxMerger } from './inbox-merger.js'
import { checkRestores, duplicateWarnings } from './inbox-restores.js'
import { sweepInbox } from './inbox-sweep.js'
import { schemaVersion } from './schema.js'
import type { SqlSession } from './sql-session.js'
import { hasSqlState } from './sql-state.js'

const FATAL_CODES = [
  'INBOX_MISMATCH',
  'INBOX_BEHIND',
  'SCHEMA_MISSING',
  'UNSAFE_DATABASE',
  'CONSUMER_NOT_FOUND',
  'TOPIC_NOT_FOUND',
]

export interface InboxParts {
  readonly pool: SqlSession
  readonly group: string
  readonly onError: (error: unknown) => void
  readonly hasSharedLimit: boolean
}

/**
 * Starts the timeout of a handler, if it has one. `onTimeout` is called once the messages' attempts have failed.
 * @returns a function that stops the timeout
 */
export type StartTimeout = (part: Batch, onTimeout?: () => void) => () => void

export interface Handling {
  readonly consumer: Consumer
  /** Calls the user's handler, and returns a result for each message. */
  readonly handle: (messages: Message[], transaction: never) => Promise<readonly Result[]>
  readonly startTimeout: StartTimeout
  readonly fail: (delivery: Delivery, error: unknown) => void
}

interface Applying {
  readonly consumer: Consumer
  /** False while the batch waits for its first transaction. */
  hasStarted: boolean
}

interface Attempt {
  /** The deliveries that the handler has received. */
  handled: Batch
  readonly failures: Map<Delivery, unknown>
  stopTimeout?: () => void
  stopWatching?: () => void
}

/** Rolls back an intact transaction in which a message has failed, or was nacked, released or timed out. */
class Abandoned extends Error {}
/** Rolls back a transaction in a database instance that has not been checked for lost transactions. */
class Unchecked extends Error {}

/**
 * Runs each handler in a database transaction that also records its messages' offsets. A message that is recorded is
 * acknowledged without running the handler, so its writes are applied once, however often it is delivered.
 */
export class Inbox {
  readonly #parts: InboxParts
  readonly #merger = new InboxMerger({
    merge: (stream, offset) => this.#merge(stream, offset),
    onError: (error) => this.#reportOutage(error),
  })
  readonly #cancellations = new InboxCancellations()
  readonly #written = new Set<bigint>()
  /** See `BatchParts`. */
  readonly #rolledBack = new Set<string>()
  /** The batches that are being applied, oldest first. */
  readonly #applying = new Map<Batch, Applying>()
  #consumers: readonly Consumer[] = []
  readonly #closed = new AbortController()
  #hasBitmaps = false
  #sweeping: Promise<void> | undefined
  /** The database instance that has passed `checkRestores`. */
  #instance: string | undefined
  #checking: Promise<void> | undefined
  /** True from a failure until the next transaction begins, so that an outage is reported once. */
  #isDown = false

  constructor(parts: InboxParts) {
    this.#parts = parts
  }

  get transactionsMax(): number {
    return this.#parts.pool.transactionsMax
  }

  /** @throws SluiceError UNSAFE_DATABASE, SCHEMA_MISSING; the error of the database library */
  async open(): Promise<void> {
    await this.#parts.pool.verify()
    await this.#parts.pool.select('SELECT 1 FROM sluice.inbox LIMIT 0')
    await this.#readVersion()
    if (!this.#hasBitmaps)
      process.emitWarning(
        `The schema "sluice" is outdated, so the inbox can grow by a row per message. Run the SQL that \`npx sluice outbox sql\` prints.`,
        { type: 'SluiceWarning', code: 'SLUICE_OLD_SCHEMA' },
      )
  }

  /** Checks a worker's consumers against the inbox, and stops them if a restore has made the two disagree. */
  async admit(consumers: readonly Consumer[]): Promise<void> {
    this.#consumers = consumers
    for (
      let failures = 1;
      this.#instance === undefined && consumers.some(({ isStopped }) => !isStopped);
      failures++
    )
      await this.#check().catch((error: unknown) => this.#backOff(error, failures))
    if (this.#instance !== undefined) this.#sweepOnce()
  }

  /** Applies the messages that have not been applied before, and acks or nacks each. It never rejects. */
  async apply(batch: Batch, handling: Handling): Promise<void> {
    const { consumer, fail } = handling
    const applying = { consumer, hasStarted: false }
    const handle: Handling['handle'] = (messages, transaction) => {
      applying.hasStarted = true
      return handling.handle(messages, transaction)
    }
    this.#applying.set(batch, applying)
    await applyBatch(batch, {
      consumer,
      fail,
      isRateLimited: this.#parts.hasSharedLimit || consumer.intake.policy.hasRateLimit,
      rolledBack: this.#rolledBack,
      transact: (part) => this.#transact(part, { ...handling, handle }),
      onError: (error) => this.#report(error),
    })
    this.#applying.delete(batch)
  }

  /** Releases the batches that wait for a transaction, and whose handlers would exceed a lowered concurrency. */
  releaseBeyond(concurrency: number): void {
    const waiting = [...this.#applying].filter(([, { hasStarted }]) => !hasStarted)
    const freeCount = Math.max(concurrency - (this.#applying.size - waiting.length), 0)
    for (const [batch, { consumer }] of waiting.filter(([held]) => held.some(isRunning)).slice(freeCount))
      for (const delivery of batch) consumer.release(delivery)
  }

  close(): Promise<void> {
    this.#closed.abort()
    this.#cancellations.close()
    return this.#merger.close(this.#sweeping)
  }

  /** While the database cannot be reached, it waits, so that an outage uses up no attempts. */
  async #transact(part: Batch, handling: Handling): Promise<Rollback | undefined> {
    const { consumer } = handling
    for (let failures = 1; part.every(isRunning); failures++) {
      const attempt: Attempt = { handled: [], failures: new Map() }
      try {
        if (this.#instance === undefined) await this.#check()
        await this.#commit(part, handling, attempt)
        return undefined
      } catch (error) {
        if (attempt.handled.length > 0 || error instanceof Abandoned) return rollbackOf(attempt, error)
        if (error instanceof Unchecked) {
          this.#instance = undefined
          await delay(backOffMs(failures))
        } else await this.#backOff(error, failures)
        if (consumer.isStopped) for (const delivery of part) consumer.release(delivery)
      } finally {
        attempt.stopTimeout?.()
        attempt.stopWatching?.()
      }
    }
    return { failures: new Map(), isAttributed: true }
  }

  async #commit(part: Batch, { consumer, handle, startTimeout }: Handling, attempt: Attempt): Promise<void> {
    const { pool, group } = this.#parts
    let runs: readonly Run[] = []
    await pool.transact(
      async (session, transaction, endHandler) => {
        const claimant = { registration: consumer.registration, group }
        const claimed = await claim(session, claimant, part)
        this.#isDown = false
        runs = claimed.runs
        if (claimed.instance !== this.#instance) throw new Unchecked()
        for (const delivery of part)
          if (claimed.fresh.has(delivery)) delivery.result = undefined
          else consumer.jobs.skipped(delivery)
        if (claimed.fresh.size === 0) return
        const now = performance.now()
        for (const delivery of claimed.fresh)
          if (!stopIfAsked(consumer, delivery) && delivery.isOverdue(now)) consumer.release(delivery)
        if (!part.every(isRunning)) throw new Abandoned()
        const fresh = claimed.fresh.size === part.length ? part : part.filter((one) => claimed.fresh.has(one))
        attempt.handled = fresh
        for (const warning of duplicateWarnings(fresh)) this.#report(warning)
        attempt.stopWatching = this.#cancellations.watch(consumer, fresh)
        // A handler that has timed out must not keep its connection and its locks.
        const results = await new Promise<readonly Result[]>((resolve, reject) => {
          attempt.stopTimeout = startTimeout(fresh, () => reject(new Abandoned()))
          handle(
            fresh.map(({ message }) => message),
            transaction as never,
          ).then(resolve, reject)
        })
        for (const [i, result] of results.entries())
          if (result.status === 'rejected') attempt.failures.set(fresh[i]!, result.reason)
          else if (!stopIfAsked(consumer, fresh[i]!)) consumer.jobs.returned(fresh[i]!, result.value)
        if (attempt.failures.size === fresh.length || !fresh.some(isRunning)) throw new Abandoned()
        await endHandler()
        await prepareCommit(session, claimed.transactionId)
        if (attempt.failures.size > 0 || !part.every(isRunning)) throw new Abandoned()
        // The wait for the cluster does not count towards the handler's timeout.
        attempt.stopTimeout!()
        await this.#confirm(consumer, fresh)
        if (!part.every(isRunning)) throw new Abandoned()
        attempt.stopTimeout = startTimeout(fresh)
      },
      (error) => this.#report(error),
    )
    for (const { stream, deliveries } of runs) {
      this.#written.add(stream)
      this.#merger.add(stream, deliveries[0]!.message.offset)
    }
  }

  /**
   * Settles the deliveries that must not be committed, because their jobs are cancelled or their leases are lost. If
   * the cluster does not respond, it releases all of them, which uses no attempt.
   */
  async #confirm(consumer: Consumer, handled: Batch): Promise<void> {
    try {
      await consumer.confirmLeases(handled)
      for (const delivery of handled) stopIfAsked(consumer, delivery)
    } catch (error) {
      for (const delivery of handled) consumer.release(delivery)
      this.#report(error)
    }
  }

  #check(): Promise<void> {
    const check = async (): Promise<void> => {
      const { pool, group } = this.#parts
      const report = (error: unknown): void => this.#report(error)
      let first: string | undefined
      for (const { registration } of this.#consumers) {
        const instance = await checkRestores({ pool, registration, group, written: this.#written, report })
        first ??= instance
      }
      this.#instance = first
    }
    return (this.#checking ??= check().finally(() => (this.#checking = undefined)))
  }

  async #readVersion(): Promise<void> {
    this.#hasBitmaps ||= (await schemaVersion(this.#parts.pool)) >= 4
  }

  #sweepOnce(): void {
    if (this.#hasBitmaps)
      this.#sweeping ??= sweepInbox(this.#parts.pool, this.#closed.signal).catch((error: unknown) =>
        this.#reportOutage(error),
      )
  }

  async #merge(stream: bigint, offset: number): Promise<boolean> {
    try {
      await this.#readVersion()
      this.#sweepOnce()
      await this.#parts.pool.select(`sluice.inbox_merge_ranges(${stream}, ${offset})`)
      return true
    } catch (error) {
      if (isSerializationFailure(error)) return false
      throw error
    }
  }

  async #backOff(error: unknown, failures: number): Promise<void> {
    if (FATAL_CODES.some((code) => isCode(error, code)))
      for (const consumer of this.#consumers) consumer.stopWith(error)
    else if (!isSerializationFailure(error)) this.#reportOutage(error)
    if (this.#consumers.some(({ isStopped }) => !isStopped)) await delay(backOffMs(failures))
  }

  #reportOutage(error: unknown): void {
    if (!this.#isDown) this.#report(error)
    this.#isDown = true
  }

  #report(error: unknown): void {
    this.#consumers[0]!.report(() => this.#parts.onError(error))
  }
}

function rollbackOf({ handled, failures }: Attempt, error: unknown): Rollback {
  // After a SQL error, the statements of all later messages fail too.
  if (!(error instanceof Abandoned))
    for (const delivery of handled) if (!failures.has(delivery)) failures.set(delivery, error)
  return { failures, isAttributed: handled.length <= 1 || failures.size < handled.length }
}

/**
 * Makes the commit durable, and checks that it can succeed: PostgreSQL silently turns the commit of a failed transaction into
 * a rollback. The statement does not use the schema `sluice`, because the handler may have changed its role.
 */
async function prepareCommit(session: SqlSession, transactionId: string): Promise<void> {
  const current = await session.select(
    `SELECT pg_catalog.pg_current_xact_id() WHERE CASE pg_catalog.current_setting('synchronous_commit')
    WHEN 'off' THEN pg_catalog.set_config('synchronous_commit', 'on', true) = 'on' ELSE true END`,
  )
  if (current !== transactionId)
    throw new Error('The handler ended its transaction. Return to commit it, or throw to roll it back.')
}

/** Above `READ COMMITTED`, a claim or merge fails after it has waited for another one. */
function isSerializationFailure(error: unknown): boolean {
  return hasSqlState(error, '40001')
}
