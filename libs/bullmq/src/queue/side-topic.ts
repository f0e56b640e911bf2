import type { Sluice, TopicChange } from '@sluice/client'
import { ignoring } from '../errors.js'

export const DAY_MS = 86_400_000
export const ONE_PARTITION = { partitions: 1, partitionsMax: 1 }

interface Page {
  readonly messages: readonly {
    readonly key?: string
    readonly message?: string
    readonly tombstone?: true
  }[]
  readonly partitions: readonly [{ readonly start: number; readonly to: number; readonly end: number }]
}

/** A topic with one partition, for what BullMQ stores beside its jobs. */
export class SideTopic {
  readonly name: string
  readonly #sluice: Sluice
  readonly #settings: TopicChange

  constructor(sluice: Sluice, name: string, settings: TopicChange) {
    this.name = name
    this.#sluice = sluice
    this.#settings = settings
  }

  /** Creates the topic if it is missing. An access key without the scope `admin` can use a topic that exists. */
  async create(): Promise<void> {
    await this.#sluice
      .createTopic(this.name, { ...ONE_PARTITION, ...this.#settings })
      .catch(ignoring('FORBIDDEN'))
  }

  /** Appends a message, or a tombstone if there is no value, and returns its offset. */
  async append(key: string | undefined, value: string | undefined): Promise<number> {
    const options = value === undefined ? { key, tombstone: true } : { key }
    return (await this.#sluice.publish(this.name, value ?? null, options)).offset
  }

  async bounds(): Promise<{ readonly start: number; readonly end: number }> {
    return (await this.#page({ max_messages: '1' })).partitions[0]
  }

  /** Reads up to the end that the topic has when the read begins. */
  async *read(offset: number, selection: { readonly key?: string } = {}): AsyncGenerator<Page> {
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
