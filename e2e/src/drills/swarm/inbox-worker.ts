import {
  DATABASE_SCHEMA,
  type InboxBatchHandler,
  type InboxOptions,
  type Message as Delivery,
  Sluice,
  SluiceError,
  type SqlTransaction,
} from '@sluice/client'
import { delay, messageOf } from '@sluice/foundation'
import { BlockingSession } from '../../simulation/postgres/blocking-session.js'
import { SimulatedPool } from '../../simulation/postgres/simulated-pool.js'
import type { SimulatedProcess } from '../../simulation/world/simulated-process.js'
import { jobFinding } from './checks/accounting.js'
import { Finding } from './journal.js'
import { expectationOf, EXPECTATIONS, type Group, jobIdOf, type Message, type Topic } from './ledger.js'
import { identify, readStatuses, readStored } from './observation.js'
import type { Swarm } from './swarm.js'
import { startJob } from './worker.js'

type Method = (
  sluice: Sluice,
  topic: string,
  options: InboxOptions,
  handler: InboxBatchHandler,
) => Promise<void>

/** The methods of the client library that take the option `database`. */
export const INBOX_METHODS = {
  inbox: (sluice, topic, options, handler) =>
    sluice.work(topic, options, (delivery, transaction) => handler([delivery], transaction)),
  batchInbox: (sluice, topic, options, handler) => sluice.workBatch(topic, options, handler),
} as const satisfies Record<string, Method>

export type InboxFeature = keyof typeof INBOX_METHODS

const RUN_MS = 400
/** Covers the requests that a killed worker had in flight. */
const SETTLE_MS = 100
const FAILURE_SHARE = 0.15
/** The probability of a crash after a statement. Only a crash after the commit redelivers a message that was applied. */
const CRASH_SHARES = { commit: 0.15, other: 0.02 }
/** A restore can give a job id to another message, so `seen_at` tells the messages apart. */
const EFFECTS = 'CREATE TABLE effects (job text NOT NULL, seen_at bigint NOT NULL)'

/**
 * Runs a worker of the client library with an inbox for a moment. Its handler inserts a row for each job, and can throw.
 * The worker can crash after any statement of a transaction, including the commit.
 */
export async function workWithInbox(
  swarm: Swarm,
  topic: Topic,
  group: Group,
  feature: InboxFeature,
): Promise<void> {
  const database = (swarm.database ??= createDatabase())
  await new InboxWorker(swarm, topic, group).run(database, feature)
  await delay(SETTLE_MS)
  await readStored(swarm, topic)
  for (const [message, { state }] of await readStatuses(swarm, topic, group)) {
    const rows = database.query('SELECT count(*)::integer FROM effects WHERE job = $1 GROUP BY seen_at', [
      jobKeyOf(group, message),
    ])
    if (rows.some(({ count }) => count !== 1))
      throw jobFinding('inbox-repeated', group, message, 'the inbox has applied it twice')
    // A job without a row stays open in the model, so its ack is reported as `job-lost`.
    const { isOwed, mayRun } = EXPECTATIONS[expectationOf(group, message)]
    if (rows.length === 0 || !mayRun || (state !== 'completed' && state !== 'unknown')) continue
    group.jobs.set(message.name, isOwed ? 'completed' : 'uncertain')
    group.letters.delete(message.name)
    swarm.pairs.add(topic.name, [feature])
  }
}

function createDatabase(): BlockingSession {
  const database = BlockingSession.withEmptyDatabase()
  database.query(DATABASE_SCHEMA)
  database.query(EFFECTS)
  return database
}

function jobKeyOf({ id, topic, name }: Group, message: Message): string {
  return [topic, name, id, message.id, jobIdOf(message.position!)].join(' ')
}

class InboxWorker {
  readonly #swarm: Swarm
  readonly #topic: Topic
  readonly #group: Group
  readonly #process: SimulatedProcess
  readonly #startedAt = Date.now()
  /** The library would treat a finding that the handler throws as a failed attempt. */
  #finding: Finding | undefined
  #hasHandled = false

  constructor(swarm: Swarm, topic: Topic, group: Group) {
    this.#swarm = swarm
    this.#topic = topic
    this.#group = group
    this.#process = swarm.world.spawn('inbox-worker')
  }

  async run(database: BlockingSession, feature: InboxFeature): Promise<void> {
    this.#say(`a worker with ${feature} starts in ${this.#group.name}`)
    const pool = new SimulatedPool(database, (sql) => this.#crashSometimes(sql))
    await this.#process
      .run(() => this.#work(pool, feature))
      .catch((error: unknown) => {
        if (!this.#process.isAlive) return
        if (!(error instanceof SluiceError)) throw error
        this.#report(error)
        if (!this.#mayStopWith(error)) this.#fail(error)
      })
    this.#process.kill()
    database.query('ROLLBACK')
    if (this.#finding !== undefined) throw this.#finding
  }

  async #work(database: SimulatedPool, feature: InboxFeature): Promise<void> {
    const sluice = new Sluice(this.#swarm.cluster.url)
    const options = {
      group: this.#group.name,
      database,
      signal: AbortSignal.timeout(RUN_MS),
      onError: (error: unknown) => this.#report(error),
      onSkipped: () => undefined,
    }
    await INBOX_METHODS[feature](sluice, this.#topic.name, options, async (deliveries, transaction) => {
      for (const delivery of deliveries) await this.#handle(delivery, transaction)
    })
    await sluice.close()
  }

  async #handle(delivery: Delivery, transaction: SqlTransaction): Promise<void> {
    const message = this.#start(delivery)
    this.#hasHandled = true
    await transaction.query('INSERT INTO effects VALUES ($1, $2)', [
      jobKeyOf(this.#group, message),
      message.position!.seenAt,
    ])
    if (this.#swarm.chance(FAILURE_SHARE)) throw new Error(`the handler of ${message.name} fails`)
  }

  #start(delivery: Delivery): Message {
    const { partition, offset, timestamp, headers, dedupKey, isTombstone, deliveryCount } = delivery
    try {
      const message = identify(this.#swarm, this.#topic, {
        partition,
        offset,
        timestamp,
        headers,
        key: delivery.key as string | undefined,
        dedup_key: dedupKey,
        tombstone: isTombstone || undefined,
      })
      startJob(this.#swarm, this.#topic, this.#group, message, {
        attempt: deliveryCount,
        sentAt: this.#startedAt,
      })
      return message
    } catch (error) {
      if (error instanceof Finding) this.#finding ??= error
      throw error
    }
  }

  /** The causes are `auto_offset_reset: none`, and a group that is missing from a restored backup. */
  #mayStopWith({ code }: SluiceError): boolean {
    return code === 'OFFSET_OUT_OF_RANGE' || (code === 'INBOX_MISMATCH' && this.#swarm.restoreCount > 0)
  }

  #crashSometimes(sql: string): void {
    if (!this.#hasHandled || !this.#swarm.chance(sql === 'COMMIT' ? CRASH_SHARES.commit : CRASH_SHARES.other))
      return
    this.#say(`the worker crashes after ${sql.slice(0, 30)}`)
    for (const message of this.#topic.messages) message.mayHaveUnknownLease = true
    this.#process.kill()
  }

  #report(error: unknown): void {
    this.#say(`the worker reports: ${messageOf(error)}`)
    // The database never loses a transaction.
    if (error instanceof SluiceError && error.code === 'INBOX_BEHIND') this.#fail(error)
  }

  #fail({ code, message }: SluiceError): void {
    this.#finding ??= new Finding('inbox-stopped', { topic: this.#topic.name }, `${code}: ${message}`)
  }

  #say(text: string): void {
    this.#swarm.journal.add({ topic: this.#topic.name }, text)
  }
}
