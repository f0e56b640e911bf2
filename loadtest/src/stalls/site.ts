import { inParallel } from '../in-parallel.js'
import { persistently } from './failure.js'
import type { Fields, HttpClient } from './http-client.js'
import type { KafkaClient } from './kafka-client.js'
import type { ProbedCluster } from './probed-cluster.js'

const SEEDING_WIDTH = 32

/** The cluster as the cases of one data size see it. */
export class Site {
  readonly cluster: ProbedCluster
  /** The number of jobs in a queue. All other data is proportional to it. */
  readonly size: number
  /** The number of requests that a case makes at most. Data that they use up must suffice for them. */
  readonly requestCount: number
  readonly #shared = new Map<unknown, Promise<unknown>>()
  readonly #temporaryTopics: string[] = []
  #nameCount = 0

  constructor(cluster: ProbedCluster, size: number, burst: number) {
    this.cluster = cluster
    this.size = size
    this.requestCount = burst + 1
  }

  get http(): HttpClient {
    return this.cluster.http
  }

  get kafka(): KafkaClient {
    return this.cluster.kafka
  }

  /** Returns a fraction of the size, but at least one item for each request. */
  countOf(fraction: number): number {
    return Math.max(Math.ceil(this.size * fraction), this.requestCount)
  }

  newName(): string {
    return `s${this.size}-${this.#nameCount++}`
  }

  /** Names a topic that is deleted after the case, unless it is shared. */
  newTopicName(): string {
    const topic = this.newName()
    this.#temporaryTopics.push(topic)
    return topic
  }

  async createTopic(settings: Fields = {}): Promise<string> {
    const topic = this.newTopicName()
    await persistently(() =>
      this.http.send('createTopic', { topic, partitions: 1, growth: 'off', ...settings }),
    )
    await this.kafka.leadersOf(topic)
    return topic
  }

  /** Creates many things with a few requests in flight, and retries what fails. */
  async seed<Item>(count: number, create: (index: number) => Promise<Item>): Promise<Item[]> {
    const items: Item[] = []
    await inParallel(
      count,
      SEEDING_WIDTH,
      async (index) => (items[index] = await persistently(() => create(index))),
    )
    return items
  }

  /** Creates data on first use, and keeps it for the later cases. */
  share<Data>(create: (site: Site) => Promise<Data>): Promise<Data> {
    const earlierCount = this.#temporaryTopics.length
    const data =
      this.#shared.get(create) ?? create(this).finally(() => this.#temporaryTopics.splice(earlierCount))
    this.#shared.set(create, data)
    data.catch(() => this.#shared.delete(create))
    return data as Promise<Data>
  }

  async deleteTemporaryTopics(): Promise<void> {
    const topics = this.#temporaryTopics.splice(0).flatMap((topic) => [topic, `${topic}.dead`])
    // A case may have deleted its topics, and most have no dead-letter topic.
    await this.seed(topics.length, (index) =>
      this.http.send('deleteTopic', { topic: topics[index] }).catch(() => undefined),
    )
  }
}
