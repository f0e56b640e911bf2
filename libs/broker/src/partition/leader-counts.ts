/** What went through the partitions of a topic while this broker led them. */
export interface TopicTraffic {
  publishedMessages: number
  publishedBytes: number
  /** Given to read managers; what is delivered again counts again. */
  readMessages: number
}

/** Topics with numbers of their own. */
const TOPICS_MAX = 1000

/** What a broker counts as the leader of partitions, in plain numbers. */
export class LeaderCounts {
  /** How often this broker became the leader of a partition. */
  elections = 0
  readonly #topics = new Map<string, TopicTraffic>()
  /** Of the topics for which there was no room. */
  readonly #others = blank()

  /** The numbers to count in, to be kept by whoever counts. */
  of(topic: string): TopicTraffic {
    const known = this.#topics.get(topic)
    if (known !== undefined) return known
    if (this.#topics.size >= TOPICS_MAX) return this.#others
    const traffic = blank()
    this.#topics.set(topic, traffic)
    return traffic
  }

  /** Topics for which `exists` is false are gone, and make room for others. */
  retain(exists: (topic: string) => boolean): void {
    for (const topic of this.#topics.keys()) if (!exists(topic)) this.#topics.delete(topic)
  }

  get topics(): ReadonlyMap<string, TopicTraffic> {
    return this.#topics
  }

  get others(): TopicTraffic {
    return this.#others
  }
}

function blank(): TopicTraffic {
  return { publishedMessages: 0, publishedBytes: 0, readMessages: 0 }
}
