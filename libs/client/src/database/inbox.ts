import { createHash } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import type { Consumer } from '../consume/consumer.js'
import type { Delivery } from '../consume/delivery.js'
import { endsWithin } from '../consume/ends-within.js'
import type { Message } from '../consume/message.js'
import { backOffMs } from '../requests/back-off.js'
import { isCode, SluiceError } from '../sluice-error.js'
import { type SqlSession, sqlText } from './sql-session.js'

/** The rows of applied messages are merged after this many milliseconds. */
const MERGE_MS = 1000
/** The interval between merges that start at offset 0, and so include the rows that a crashed worker has left. */
const FULL_MERGE_MS = 60_000
/** How long a stopping worker waits for its last merge, in milliseconds. */
const CLOSE_MS = 2000

export interface InboxParts {
  readonly pool: SqlSession
  readonly group: string
  readonly onError: (error: unknown) => void
}

/** Starts the timeout of a handler, if it has one. `onTimeout` is called once the attempt has failed. */
export type StartTimeout = (onTimeout: () => void) => void

/** Rolls back the transaction of a message that was nacked, released or timed out while its handler ran. */
class Abandoned extends Error {}

/**
 * Runs each handler in a database transaction that also records the message's offset. A message whose offset is recorded
 * is acknowledged without running the handler, so its writes are applied once, however often it is delivered. Offsets are
 * never forgotten: they are merged into ranges.
 */
export class Inbox {
  readonly #parts: InboxParts
  /** The lowest offset that this worker has applied since the last merge, by stream. */
  #unmerged = new Map<bigint, number>()
  /** The monotonic time of the last merge that started at offset 0, by stream. */
  readonly #fullMergeAt = new Map<bigint, number>()
  #timer: NodeJS.Timeout | undefined
  #merging: Promise<void> = Promise.resolve()
  /** True from a failure to begin a transaction until the next success, so that an outage is reported once. */
  #isDown = false

  constructor(parts: InboxParts) {
    this.#parts = parts
  }

  /** Checks that the inbox table exists. @throws SluiceError SCHEMA_MISSING; the error of the database library */
  async open(): Promise<void> {
    await this.#parts.pool.select('SELECT 1 FROM sluice.inbox LIMIT 0')
  }

  /**
   * Applies a message unless it has been applied before. While the database cannot be reached, it waits, so that an outage
   * does not use up the message's attempts.
   * @throws the error of the handler or of the commit
   */
  async apply(
    consumer: Consumer,
    delivery: Delivery,
    handler: (message: Message, transaction: never) => unknown,
    startTimeout: StartTimeout,
  ): Promise<void> {
    const { partition, offset, timestamp } = delivery.message
    delivery.isAckDeferred = true
    for (let failures = 1; delivery.state === 'running'; failures++) {
      const attempt = { hasRun: false }
      try {
        const stream = streamOf(consumer, partition)
        const claim = `sluice.inbox_claim(${stream}, ${offset}, ${timestamp}, ${sqlText(this.#parts.group)}, ${sqlText(partition)})`
        await this.#parts.pool.transact(async (session, transaction) => {
          const [state, id] = (await session.select(`${claim} || ' ' || pg_current_xact_id()`))!.split(' ')
          this.#isDown = false
          if (state === 'mismatch') throw mismatch(delivery.message, this.#parts.group)
          if (state === 'applied') return
          if (delivery.state !== 'running') throw new Abandoned()
          attempt.hasRun = true
          // A handler that has timed out must not keep its connection and its locks.
          await new Promise((resolve, reject) => {
            startTimeout(() => reject(new Abandoned()))
            Promise.resolve(handler(delivery.message, transaction as never)).then(resolve, reject)
          })
          await checkCommit(session, delivery, id!)
        })
        this.#applied(stream, offset)
        return
      } catch (error) {
        if (error instanceof Abandoned) return
        if (attempt.hasRun) throw error
        this.#couldNotBegin(consumer, error)
        if (consumer.isStopped) {
          consumer.release(delivery)
          return
        }
        await delay(backOffMs(failures))
      }
    }
  }

  /** Merges the rows that this worker has added. */
  async close(): Promise<void> {
    await endsWithin(this.#merge(), CLOSE_MS)
  }

  #couldNotBegin(consumer: Consumer, error: unknown): void {
    const isFatal = ['INBOX_MISMATCH', 'SCHEMA_MISSING', 'UNSUPPORTED_VERSION'].some((code) =>
      isCode(error, code),
    )
    if (isFatal) consumer.stopWith(error)
    else if (!this.#isDown) consumer.report(() => this.#parts.onError(error))
    this.#isDown = true
  }

  #applied(stream: bigint, offset: number): void {
    this.#unmerged.set(stream, Math.min(offset, this.#unmerged.get(stream) ?? offset))
    this.#timer ??= setTimeout(() => void this.#merge(), MERGE_MS).unref()
  }

  #merge(): Promise<void> {
    clearTimeout(this.#timer)
    return (this.#merging = this.#merging.then(async () => {
      const streams = this.#unmerged
      this.#unmerged = new Map()
      this.#timer = undefined
      for (const [stream, offset] of streams) {
        const now = performance.now()
        const isFull = now - (this.#fullMergeAt.get(stream) ?? -Infinity) >= FULL_MERGE_MS
        if (isFull) this.#fullMergeAt.set(stream, now)
        // A failed merge loses nothing. The next one starts at offset 0.
        await this.#parts.pool
          .select(`sluice.inbox_merge(${stream}, ${isFull ? 0 : offset})`)
          .catch(() => this.#fullMergeAt.delete(stream))
      }
    }))
  }
}

/**
 * Checks that the transaction can be committed. PostgreSQL silently turns the commit of a failed transaction into a
 * rollback, and the message would then be acknowledged without its writes.
 */
async function checkCommit(session: SqlSession, delivery: Delivery, id: string): Promise<void> {
  if (delivery.state !== 'running') throw new Abandoned()
  const current = await session.select(
    'SELECT pg_current_xact_id() FROM (SELECT count(sluice.commit_durably())) AS durable',
  )
  if (current !== id)
    throw new Error('The handler ended its transaction. Return to commit it, or throw to roll it back.')
}

/** Identifies a consumer's partition. A topic or group that is created again has another consumer id. */
function streamOf({ registration: { clusterId, identity } }: Consumer, partition: string): bigint {
  if (clusterId === undefined)
    throw new SluiceError(
      'UNSUPPORTED_VERSION',
      'The database option needs a cluster of version 0.4.0 or later.',
      { retriable: false, outcome: 'no' },
    )
  return (
    createHash('sha256')
      .update(`${clusterId}/${identity.consumer_id}/${partition}`)
      .digest()
      .readBigUInt64BE() >> 2n
  )
}

function mismatch({ offset, partition }: Message, group: string): SluiceError {
  return new SluiceError(
    'INBOX_MISMATCH',
    `The inbox has applied a different message at offset ${offset} of ${partition}, so the cluster was probably restored from a backup. ` +
      `To apply the messages from the group's position, run: DELETE FROM sluice.inbox WHERE group_name = '${group}' AND partition_name = '${partition}'`,
    { retriable: false, outcome: 'no' },
  )
}
