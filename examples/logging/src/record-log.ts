import { type Published, Sluice, SluiceError, type TopicDescription } from '@sluice/client'
import { askBroker } from './broker-request.js'
import type { LogRecord } from './record.js'
import { type Entry, RecordSearch } from './record-search.js'
import { recordOf } from './stored-record.js'

export interface LogSettings {
  readonly url: string
  readonly topic: string
  /** `quorum`: a record is acknowledged when a majority has it on disk. `leader`: when the primary has it. */
  readonly acks: 'quorum' | 'leader'
  /** The reordering window. */
  readonly windowMs: number
  /** Records are deleted this many days after they were stored. If absent, they are kept forever. */
  readonly retentionDays?: number | undefined
}

export interface Replica {
  readonly name: string
  readonly role: 'leader' | 'follower'
  readonly term: number
  /** The offset of the next record. */
  readonly end: number
}

/** The largest reordering window that Sluice supports. */
export const WINDOW_MS_MAX = 60_000
const DAY_MS = 86_400_000
/** How long a node retries storing a record before it returns an error. */
const TIMEOUT_MS = 10_000

/** The shared log: a topic with a single partition, whose leader is the primary. */
export class RecordLog {
  readonly search: RecordSearch
  readonly #settings: LogSettings
  readonly #sluice: Sluice
  #windowMs: number
  /** Ends the open streams when the reordering window changes. */
  readonly #streams = new Set<AbortController>()

  private constructor(settings: LogSettings, producer: number) {
    this.#settings = settings
    const producers = { [settings.topic]: producer }
    this.#sluice = new Sluice(settings.url, { timeoutMs: TIMEOUT_MS, producers })
    this.#windowMs = settings.windowMs
    this.search = new RecordSearch(this.#sluice, settings.topic)
  }

  /** Opens the log, and creates its topic if necessary. @param copies the replication factor */
  static async open(settings: LogSettings, copies: number): Promise<RecordLog> {
    const sluice = new Sluice(settings.url)
    try {
      const { createdAt } = await prepareTopic(sluice, settings, copies)
      return new RecordLog(settings, await sharedProducer(sluice, settings.topic, createdAt.toISOString()))
    } finally {
      await sluice.close()
    }
  }

  /** Resolves when the record is stored. A record with a recently stored id is ignored. @throws SluiceError */
  append({ message, timestamp, ...fields }: LogRecord): Promise<Published> {
    const { topic, acks } = this.#settings
    const headers = Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value)]))
    return this.#sluice.publish(topic, message, { id: fields.id, timestamp, headers, acks })
  }

  get windowMs(): number {
    return this.#windowMs
  }

  /** Changes this node's reordering window. A subscription keeps its window, so open streams end and must reconnect. */
  setWindow(windowMs: number): void {
    if (windowMs === this.#windowMs) return
    this.#windowMs = windowMs
    for (const stream of this.#streams) stream.abort()
  }

  /**
   * Streams the log from an offset in timestamp order until `stream` aborts. Records that miss the reordering window are marked as
   * late.
   * @throws SluiceError
   */
  async *follow(
    offset: number,
    stream: AbortController,
  ): AsyncGenerator<Entry & { readonly late: boolean }, void, undefined> {
    const options = {
      order: 'time',
      windowMs: this.#windowMs,
      from: { offset },
      signal: stream.signal,
    } as const
    this.#streams.add(stream)
    try {
      for await (const message of this.#sluice.subscribe(this.#settings.topic, options))
        yield { offset: message.offset, record: recordOf(message), late: message.isLate }
    } finally {
      this.#streams.delete(stream)
    }
  }

  /**
   * Returns the status of a broker's replica of the log, or `undefined` if it has none.
   * @param place the broker's position in the cluster, starting at 1
   * @throws SecretRejectedError; Error when the broker does not respond
   */
  async replicaAt(place: number): Promise<Replica | undefined> {
    const { host, port } = (await this.#sluice.listBrokers())[place - 1]!
    const status = await askBroker(`http://${host}:${port}`, '/status')
    const { partitions } = status as { readonly partitions: readonly Replica[] }
    return partitions.find(({ name }) => name === `${this.#settings.topic}.1`)
  }

  close(): Promise<void> {
    return this.#sluice.close()
  }
}

/** Creates the log's topic, or applies the settings to the existing one. Version 0.3.0 gave it a retention of 7 days. */
async function prepareTopic(
  sluice: Sluice,
  settings: LogSettings,
  copies: number,
): Promise<TopicDescription> {
  const { topic, retentionDays } = settings
  await sluice.createTopic(topic, { partitions: 1, partitionsMax: 1, replicationFactor: copies })
  const current = await sluice.describeTopic(topic)
  if (current.partitions.length !== 1)
    throw new Error(`Topic ${topic} has more than one partition. Choose another topic with --topic.`)
  const retentionMs = retentionDays === undefined ? null : retentionDays * DAY_MS
  if (current.retentionMs !== retentionMs) await sluice.alterTopic(topic, { retentionMs })
  // The topic may be from an earlier run with fewer nodes.
  if (current.replicationFactor < copies)
    await sluice.alterTopic(topic, { replicationFactor: copies }).catch((error: unknown) => {
      if (!(error instanceof SluiceError)) throw error
      console.error(
        `Cannot raise the log's replicas from ${current.replicationFactor} to ${copies}: ${error.message}`,
      )
    })
  return current
}

/**
 * Returns the producer id that all nodes share, because Sluice deduplicates by producer id and message id. The first
 * node registers the producer and publishes its id to a topic, where the other nodes find it.
 */
async function sharedProducer(sluice: Sluice, topic: string, createdAt: string): Promise<number> {
  const register = `${topic}.producer`
  await sluice.createTopic(register, { partitions: 1 })
  for (;;) {
    // Deleting a topic deletes its producers, so ignore ids that belong to an earlier topic with the same name.
    for await (const { key, text } of sluice.subscribe(register, { follow: false }))
      if (key === createdAt) return Number(text)
    await sluice.publish(register, String(await sluice.createProducer(topic)), { key: createdAt })
  }
}
