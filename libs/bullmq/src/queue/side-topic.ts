import type { Sluice, TopicChange } from '@sluice/client'
import { ManagedTopic } from './managed-topic.js'
import type { Verifier } from './verifier.js'

export const DAY_MS = 86_400_000

interface Page {
  readonly messages: readonly {
    readonly key?: string
    readonly message?: string
    readonly tombstone?: true
    readonly timestamp: number
  }[]
  /** An id that changes when the topic is created again or restored. */
  readonly topic_lineage: string
  readonly partitions: readonly [{ readonly start: number; readonly to: number; readonly end: number }]
}

/** The queue to which a side topic belongs. */
export interface Owner {
  readonly sluice: Sluice
  readonly topic: string
  readonly verifier: Verifier
}

interface Bounds {
  readonly start: number
  readonly end: number
  readonly lineage: string
  /** The timestamp of the newest message, or 0. */
  readonly newestAt: number
}

/** A topic with one partition, for what BullMQ stores beside its jobs. */
export class SideTopic {
  readonly name: string
  readonly managed: ManagedTopic
  readonly #sluice: Sluice
  readonly #verifier: Verifier

  constructor({ sluice, topic, verifier }: Owner, suffix: string, settings: TopicChange) {
    this.name = `${topic}.bullmq-${suffix}`
    this.managed = new ManagedTopic(sluice, this.name, settings)
    this.#sluice = sluice
    this.#verifier = verifier
  }

  /** Appends a message, or a tombstone if there is no value, and returns its offset. */
  async append(key: string | undefined, value: string | undefined): Promise<number> {
    const options = value === undefined ? { key, tombstone: true } : { key }
    return (await this.#verifier.recovering(() => this.#sluice.publish(this.name, value ?? null, options)))
      .offset
  }

  async bounds(): Promise<Bounds> {
    const { messages, partitions, topic_lineage: lineage } = await this.#page({ max_messages: '1' })
    return { ...partitions[0], lineage, newestAt: messages[0]?.timestamp ?? 0 }
  }

  /** Reads up to the end that the topic has when the read begins. */
  async *read(
    offset: number,
    selection: { readonly key?: string; readonly contains?: string } = {},
  ): AsyncGenerator<Page> {
    for (let [next, end] = [offset, Infinity]; next < end;) {
      const page = await this.#page({ ...selection, offset: String(next), max_messages: '1000' })
      yield page
      next = page.partitions[0].to
      end = Math.min(end, page.partitions[0].end)
    }
  }

  async #page(query: Record<string, string>): Promise<Page> {
    const path = `/topics/${this.name}/messages?partition=1&${new URLSearchParams(query).toString()}`
    return (await this.#sluice.request('GET', path)) as unknown as Page
  }
}
