import { randomUUID } from 'node:crypto'
import { Sluice } from '@sluice/client'

export const PARTITION_COUNT = 64
const LEASED_COUNT = 10_000

export function times<T>(count: number, item: (n: number) => T): T[] {
  return Array.from({ length: count }, (_, n) => item(n))
}

interface Leases {
  readonly consumer: { readonly topic: string; readonly consumer_id: unknown }
  readonly ackIds: readonly string[]
}

/** The cluster that receives the requests, and the topics and leases that their items refer to. */
export class ListTarget {
  readonly url: string
  readonly key: string
  readonly #sluice: Sluice
  readonly #topics = new Map<string, Promise<string>>()
  #sharedLeases: Leases | undefined

  /** @param key has the scope `admin:*` */
  constructor(url: string, key: string) {
    this.url = url
    this.key = key
    this.#sluice = new Sluice(url, { key, timeoutMs: 120_000 })
  }

  async producer(): Promise<{ readonly topic: string; readonly producer_id: unknown }> {
    const topic = await this.#topic('produced', PARTITION_COUNT, () => [''])
    const { producer_id } = await this.#sluice.request('POST', '/producer/register', { topic })
    return { topic, producer_id }
  }

  /** Returns a topic in which every partition has one message of 1 MB. JSON needs six bytes for each of its bytes. */
  largeMessages(): Promise<string> {
    return this.#topic('large', PARTITION_COUNT, () => ['\u0001'.repeat(1_000_000)])
  }

  /**
   * Returns as many leases as one partition allows.
   * @param isRejected whether the request will be rejected. Such requests share a consumer, and others get a new one.
   */
  async leases(isRejected: boolean): Promise<Leases> {
    return isRejected ? (this.#sharedLeases ??= await this.#lease()) : this.#lease()
  }

  async #lease(): Promise<Leases> {
    const topic = await this.#topic('leased', 1, () => times(LEASED_COUNT, String))
    const { consumer_id } = await this.#sluice.request('POST', '/consumer/register', {
      topic,
      ack: 'each',
      lease_ms: 3_600_000,
    })
    const consumer = { topic, consumer_id }
    const ackIds: string[] = []
    while (ackIds.length < LEASED_COUNT) {
      const { messages } = await this.#sluice.request('POST', '/consumer/consume', {
        ...consumer,
        max_messages: LEASED_COUNT,
        wait_ms: 20_000,
      })
      const leased = messages as readonly { ack_id: string }[]
      if (leased.length === 0) throw new Error(`only ${ackIds.length} messages of ${topic} could be leased`)
      ackIds.push(...leased.map(({ ack_id }) => ack_id))
    }
    return { consumer, ackIds }
  }

  /** Registers one group in `count` topics, and returns its consumer in each. */
  groupInTopics(
    count: number,
    fields: object = { group: 'paced', ack: 'auto' },
  ): Promise<readonly Leases['consumer'][]> {
    const register = async (n: number): Promise<Leases['consumer']> => {
      const topic = await this.#topic(`grouped-${n}`, 1, () => [])
      const { consumer_id } = await this.#sluice.request('POST', '/consumer/register', {
        topic,
        ...fields,
      })
      return { topic, consumer_id }
    }
    return Promise.all(times(count, register))
  }

  /** Returns a topic that the group `workers` consumes. */
  async jobs(): Promise<string> {
    const topic = await this.#topic('produced', PARTITION_COUNT, () => [''])
    await this.#sluice.request('POST', '/consumer/register', { topic, group: 'workers', ack: 'each' })
    return topic
  }

  async firstJobOf(topic: string): Promise<string> {
    const { jobs } = await this.#sluice.request('GET', `/topics/${topic}/jobs?limit=1`)
    return (jobs as readonly [{ readonly job_id: string }])[0].job_id
  }

  close(): Promise<void> {
    return this.#sluice.close()
  }

  /** Creates a topic on first use. @param values returns the messages of each partition */
  #topic(kind: string, partitions: number, values: () => readonly string[]): Promise<string> {
    const create = async (): Promise<string> => {
      const topic = `${kind}-${randomUUID()}`
      await this.#sluice.createTopic(topic, { partitions })
      for (let partition = 1; partition <= partitions; partition++)
        await Promise.all(
          values().map((value) => this.#sluice.publish(topic, Buffer.from(value), { partition })),
        )
      return topic
    }
    if (!this.#topics.has(kind)) this.#topics.set(kind, create())
    return this.#topics.get(kind)!
  }
}
