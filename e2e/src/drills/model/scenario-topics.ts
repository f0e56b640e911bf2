import type { Message, Published, Sluice, SubscribeOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { until } from '@sluice/foundation/testing'
import type { History, StoredMessage, Violation } from './history.js'
import { LEASE_MS, type Plan, type PlannedMessage } from './plan.js'
import { GROUP } from './worker.js'

const UNWANTED = { type: 'unwanted' }
const WINDOW_MS = 30
const RETENTION_WAIT_MS = 30_000

/** The topics and groups of one scenario, as an operator and a producer use them. */
export class ScenarioTopics {
  readonly topic: string
  readonly outbox: string
  readonly #deadLetterTopic: string
  readonly #admin: Sluice
  readonly #plan: Plan
  readonly #stored = new Map<number, StoredMessage>()
  /** The messages that the group's filter rejects, by their negative ids. */
  readonly #unwanted = new Map<number, Published>()
  /** The ids in the dead-letter topic that have not been redriven. */
  #deadIds: number[] = []
  #deadLetterEnd = 0
  #consumerId = 0

  constructor(admin: Sluice, plan: Plan) {
    this.#admin = admin
    this.#plan = plan
    this.topic = `seed-${plan.seed}`
    this.outbox = `${this.topic}-outbox`
    this.#deadLetterTopic = `${this.topic}.dead`
  }

  async create(): Promise<void> {
    const { partitions, order, blocks, isFiltered, keyConcurrency, settings } = this.#plan
    await Promise.all([
      this.#admin.createTopic(this.topic, { partitions, partitionsMax: partitions }),
      this.#admin.createTopic(this.outbox, { partitions: 1 }),
      this.#admin.createTopic(this.#deadLetterTopic, { partitions: 1 }),
    ])
    const group = await this.#admin.request('POST', '/consumer/register', {
      topic_name: this.topic,
      group: GROUP,
      ack: 'each',
      order,
      window_ms: order === 'time' ? WINDOW_MS : undefined,
      on_dead_letter: blocks ? 'block' : undefined,
      key_concurrency: keyConcurrency,
      filter: isFiltered ? { headers: { type: { not: UNWANTED.type } } } : undefined,
      lease_ms: settings.leaseMs,
      deliveries_max: settings.maxDeliveries,
      retry_delay_ms: settings.retryDelayMs,
    })
    this.#consumerId = Number(group['consumer_id'])
  }

  async publish(messages: readonly PlannedMessage[], history: History): Promise<void> {
    const store = async ({ id, key }: PlannedMessage): Promise<void> => {
      const { partition, offset, timestamp } = await this.#admin.publish(this.topic, id, { key })
      const message = { id, key, partition, offset, timestamp }
      this.#stored.set(id, message)
      history.due.set(id, message)
    }
    const storeUnwanted = async (id: number, key: string | undefined): Promise<void> => {
      this.#unwanted.set(id, await this.#admin.publish(this.topic, id, { key, headers: UNWANTED }))
    }
    await Promise.all(
      messages.flatMap((message) => {
        const { id, key } = message
        const [hasBefore, hasAfter] = [id % 2 === 0, id % 3 === 0].map((has) => has && this.#plan.isFiltered)
        return [
          hasBefore ? storeUnwanted(-2 * id - 1, key) : undefined,
          store(message),
          hasAfter ? storeUnwanted(-2 * id - 2, key) : undefined,
        ].filter((stored) => stored !== undefined)
      }),
    )
  }

  async seek(history: History): Promise<void> {
    for (const [id, message] of this.#stored) history.due.set(id, message)
    // The seek replays the failed jobs, which lose their dead letters when they end.
    this.#deadIds.length = 0
    const body = {
      consumer_id: this.#consumerId,
      topic_name: this.topic,
      to: 'earliest',
      clear_cancellations: true,
    }
    await this.#admin.request('POST', '/consumer/seek', body)
  }

  /** Redrives the dead letters of earlier rounds, and none that die again meanwhile. */
  async redrive(history: History): Promise<void> {
    const ids = this.#deadIds.splice(0)
    if (ids.length === 0) return
    await until(
      async () => (await this.#readAll(this.#deadLetterTopic)).length === ids.length,
      RETENTION_WAIT_MS,
      () => `the dead-letter topic does not have exactly the ${ids.length} failed jobs`,
    )
    for (const id of ids) history.due.set(id, this.#stored.get(id)!)
    await this.#admin.request('POST', `/topics/${this.#deadLetterTopic}/redrive`, {
      max_messages: ids.length,
    })
  }

  /** Lets retention delete every message that is stored now, while workers hold some of them. */
  async deleteOldMessages(): Promise<void> {
    await this.#admin.request('PATCH', `/topics/${this.topic}`, { retention_ms: 1 })
    await until(
      async () => (await this.#partitions()).every(({ start, end }) => start === end),
      RETENTION_WAIT_MS,
      () => 'retention does not delete the messages',
    )
  }

  /** Describes what the group has not finished; `undefined` when there is nothing. */
  async backlog(): Promise<string | undefined> {
    const query = `consumer_id=${this.#consumerId}&topic_name=${this.topic}`
    const response = await this.#admin.request('GET', `/consumer/lag?${query}`)
    const open = ['lag', 'undelivered', 'leased', 'backing_off', 'blocked', 'parked'].filter(
      (name) => response[name] !== 0,
    )
    return open.length === 0 ? undefined : open.map((name) => `${name} ${String(response[name])}`).join(', ')
  }

  /** Adds what only the cluster knows to the history of a round whose workers have ended. */
  async finishRound(history: History): Promise<void> {
    const onSkipped = (partition: string, count: number): void => history.addSkipped(partition, count)
    for (const { partition, start } of await this.#partitions()) history.starts.set(partition, start)
    // Deleted messages are reported to the next fetch from their partition, which a member that is gone may own for one more lease.
    if (this.#plan.order === 'partition' && [...history.starts.values()].some((start) => start > 0))
      await delay(2 * LEASE_MS)
    const leftover = await this.#readAll(this.topic, { group: GROUP, onSkipped })
    if (leftover.length > 0)
      throw new Error(`the group had no lag, and then received message ${leftover[0]!.text}`)
    for (const { partition, start } of await this.#partitions()) history.starts.set(partition, start)
    await this.collectDeadLetters(history)
  }

  /** Records the new dead letters, and discards them if they block other messages. */
  async collectDeadLetters(history: History): Promise<void> {
    for (const { text, offset, headers } of await this.#readAll(this.#deadLetterTopic)) {
      if (offset < this.#deadLetterEnd) continue
      this.#deadLetterEnd = offset + 1
      const id = Number(text)
      const deliveries = Number(headers['dead-letter-deliveries'])
      history.deadLetters.push({ id, deliveries, seenAt: history.now() })
      if (this.#plan.blocks)
        await this.#admin.request('POST', `/topics/${this.#deadLetterTopic}/discard`, { offset })
      else this.#deadIds.push(id)
    }
  }

  /** Another group receives each message once, whatever was redriven, and the outbox has each result once. */
  async checkOtherConsumers(published: ReadonlySet<number>): Promise<readonly Violation[]> {
    const { order } = this.#plan
    const options = { group: 'audit', order, windowMs: order === 'time' ? WINDOW_MS : undefined }
    const audited = idsOf(await this.#readAll(this.topic, options))
    const starts = new Map((await this.#partitions()).map(({ partition, start }) => [partition, start]))
    const kept = [...this.#stored.values()].filter(
      ({ partition, offset }) => offset >= starts.get(partition)!,
    )
    const results = idsOf(await this.#readAll(this.outbox))
    const violations: Violation[] = []
    // Retention may have deleted messages after the group read them.
    if (hasRepeats(audited) || !kept.every(({ id }) => audited.includes(id)))
      violations.push({
        check: 'other-group',
        detail: `of ${kept.length} messages, it received ${audited.join()}`,
      })
    if (hasRepeats(results) || ![...published].every((id) => results.includes(id)))
      violations.push({
        check: 'outbox',
        detail: `handlers published ${[...published].join()}; it has ${results.join()}`,
      })
    return violations
  }

  /** A message that the filter rejects is no job of the group. */
  async checkUnwanted(): Promise<readonly Violation[]> {
    const violations: Violation[] = []
    for (const [id, receipt] of this.#unwanted) {
      const { state } = await this.#admin.job(receipt, { group: GROUP }).status()
      if (state !== 'unknown') violations.push({ check: 'filtered-job', detail: `message ${id} is ${state}` })
    }
    return violations
  }

  get unwantedCount(): number {
    return this.#unwanted.size
  }

  async #readAll(topic: string, options: SubscribeOptions = {}): Promise<readonly Message[]> {
    const messages: Message[] = []
    for await (const message of this.#admin.subscribe(topic, { ...options, follow: false }))
      messages.push(message)
    return messages
  }

  async #partitions(): Promise<readonly { partition: string; start: number; end: number }[]> {
    const { partitions } = await this.#admin.request('GET', `/topics/${this.topic}/partitions`)
    return partitions as { partition: string; start: number; end: number }[]
  }
}

function idsOf(messages: readonly Message[]): readonly number[] {
  return messages.map(({ text }) => Number(text))
}

function hasRepeats(ids: readonly number[]): boolean {
  return new Set(ids).size < ids.length
}
