import { type Message, type Published, Sluice } from '@sluice/client'
import { type Filter, isLevel, type LogRecord, matches } from './record.js'

export interface LogSettings {
  /** Address of the Sluice cluster. */
  readonly url: string
  readonly topic: string
  /** `quorum`: a record is acknowledged when a majority has it on disk. `leader`: when the primary has it. */
  readonly acks: 'quorum' | 'leader'
  /** The reordering window: how long a record is held back to wait for records with earlier timestamps. */
  readonly windowMs: number
}

/** A replica of the log, as reported by its broker. */
export interface Replica {
  readonly name: string
  readonly role: 'leader' | 'follower'
  /** The Raft term, which increases with every election. */
  readonly term: number
  /** The offset of the next record. */
  readonly end: number
}

interface BrokerAddress {
  readonly host: string
  readonly port: number
}

const WEEK_MS = 7 * 86_400_000
/** How long a node retries storing a record before it returns an error. */
const TIMEOUT_MS = 10_000
const BROKER_TIMEOUT_MS = 1000
/** How many past records a stream replays when it has no start time. */
const FOLLOWED_MAX = 10_000
const LISTED_MAX = 10_000

export class TooManyRecordsError extends Error {}

/** The shared log: a topic with a single partition, whose leader is the primary. */
export class RecordLog {
  readonly #settings: LogSettings
  readonly #sluice: Sluice

  private constructor(settings: LogSettings, producer: number) {
    this.#settings = settings
    const producers = { [settings.topic]: producer }
    this.#sluice = new Sluice(settings.url, { timeoutMs: TIMEOUT_MS, producers })
  }

  /** Opens the log, and creates its topic if necessary. @param copies the replication factor */
  static async open(settings: LogSettings, copies: number): Promise<RecordLog> {
    const { url, topic } = settings
    const sluice = new Sluice(url)
    try {
      const options = { partitions: 1, partitionsMax: 1, replicationFactor: copies, retentionMs: WEEK_MS }
      await sluice.createTopic(topic, options)
      const { partitions, created_at: createdAt } = await sluice.request('GET', `topics/${topic}`)
      if ((partitions as readonly string[]).length !== 1)
        throw new Error(`Topic ${topic} has more than one partition. Choose another topic with --topic.`)
      return new RecordLog(settings, await sharedProducer(sluice, topic, String(createdAt)))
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

  /**
   * Streams the log in timestamp order until `signal` aborts. Records that miss the reordering window are marked as
   * late.
   * @param from the start time; if absent, the stream starts with the most recent records
   * @throws SluiceError
   */
  async *follow(
    filter: Filter,
    signal: AbortSignal,
    from = filter.from,
  ): AsyncGenerator<LogRecord & { readonly late: boolean }, void, undefined> {
    const { topic, windowMs } = this.#settings
    const begin = from ?? { offset: Math.max((await this.#end()) - FOLLOWED_MAX, 0) }
    for await (const message of this.#sluice.subscribe(topic, {
      order: 'time',
      windowMs,
      from: begin,
      signal,
    })) {
      const record = recordOf(message)
      if (matches(filter, record)) yield { ...record, late: message.isLate }
    }
  }

  /** Returns the stored records that match the filter, in timestamp order. @throws SluiceError, TooManyRecordsError */
  async list(filter: Filter): Promise<readonly LogRecord[]> {
    const records: LogRecord[] = []
    const options = { from: filter.from ?? 'earliest', follow: false } as const
    for await (const message of this.#sluice.subscribe(this.#settings.topic, options)) {
      const record = recordOf(message)
      if (!matches(filter, record)) continue
      if (records.length === LISTED_MAX)
        throw new TooManyRecordsError(
          `More than ${LISTED_MAX} records match. Narrow the time range with from and until.`,
        )
      records.push(record)
    }
    return records.sort((a, b) => a.timestamp - b.timestamp)
  }

  /**
   * Returns the status of a broker's replica of the log, or `undefined` if it has none.
   * @param place the broker's position in the cluster, starting at 1
   * @throws Error when the broker does not respond
   */
  async replicaAt(place: number): Promise<Replica | undefined> {
    const { brokers } = await this.#sluice.request('GET', 'brokers')
    const { host, port } = (brokers as readonly BrokerAddress[])[place - 1]!
    const response = await fetch(`http://${host}:${port}/status`, {
      signal: AbortSignal.timeout(BROKER_TIMEOUT_MS),
    })
    const { partitions } = (await response.json()) as { readonly partitions: readonly Replica[] }
    return partitions.find(({ name }) => name === `${this.#settings.topic}.1`)
  }

  close(): Promise<void> {
    return this.#sluice.close()
  }

  /** The offset of the next record. */
  async #end(): Promise<number> {
    const { topic } = this.#settings
    const { consumer_id: id } = await this.#sluice.request('POST', 'consumer/register', { topic_name: topic })
    const consumer = { consumer_id: id, topic_name: topic }
    const query = `consumer_id=${String(id)}&topic_name=${topic}`
    const { partitions } = await this.#sluice.request('GET', `consumer/lag?${query}`)
    await this.#sluice.request('POST', 'consumer/deregister', consumer)
    return (partitions as readonly { readonly end: number }[])[0]!.end
  }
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

/** Converts a message to a record. Defaults cover messages from other producers, such as `sluice produce`. */
function recordOf({ partition, offset, timestamp, bytes, headers }: Message): LogRecord {
  const { id = `${partition}/${offset}`, level, service = '', node, clock_offset_ms: offsetMs } = headers
  return {
    id,
    timestamp,
    level: isLevel(level) ? level : 'info',
    service,
    message: new TextDecoder().decode(bytes),
    node: Number(node ?? 0),
    clock_offset_ms: Number(offsetMs ?? 0),
  }
}
