import type { Sluice, TopicChange } from '@sluice/client'
import { ignoring } from '../errors.js'

/** The response of `GET /topics/{topic}`. Version 0.9.0 has neither `topic_lineage` nor `unset_settings`. */
type Description = Readonly<Record<string, unknown>> & {
  readonly created_at: string
  readonly topic_lineage?: string
  readonly unset_settings?: readonly string[]
}

/** The limits that delete unfinished messages. */
const LIMIT_FIELDS = ['retention_ms', 'retention_bytes', 'retention_messages']
const NO_LIMITS = { retentionMs: null, retentionBytes: null, retentionMessages: null }

/** One of a queue's topics, with the settings that the backend wants it to have, and what it had at the last `inspect()`. */
export class ManagedTopic {
  readonly name: string
  readonly #sluice: Sluice
  readonly #settings: TopicChange
  /** A topic is `hidden` if the access key has no scope for it. */
  #found: Description | 'missing' | 'hidden' = 'missing'
  /** The description of the topic that `createBare()` has created, as JSON. */
  #bare: string | undefined

  constructor(sluice: Sluice, name: string, settings: TopicChange) {
    this.name = name
    this.#sluice = sluice
    this.#settings = { ...NO_LIMITS, ...settings }
  }

  get isMissing(): boolean {
    return this.#found === 'missing'
  }

  get createdAt(): string | undefined {
    return typeof this.#found === 'string' ? undefined : this.#found.created_at
  }

  /** Changes when the topic is created again or restored. */
  get lineage(): string | undefined {
    const found = this.#found
    return typeof found === 'string' ? undefined : (found.topic_lineage ?? found.created_at)
  }

  /** Whether the topic lacks a setting of the backend's, for which no request has set another value. */
  get isIncomplete(): boolean {
    return Object.entries(this.#repairs).some(([field, value]) =>
      value === null ? this.defaultLimits.includes(field) : this.#isUnset(field),
    )
  }

  /** The fields of the limits that the topic has copied from the cluster's default retention. */
  get defaultLimits(): string[] {
    const found = this.#found
    return LIMIT_FIELDS.filter((field) => typeof found !== 'string' && field in found && this.#isUnset(field))
  }

  async inspect(): Promise<void> {
    const found = this.#sluice.request('GET', `/topics/${this.name}`) as Promise<Description>
    this.#found =
      (await found
        .catch(ignoring('TOPIC_NOT_FOUND'))
        .then((description) => description ?? ('missing' as const), ignoring('FORBIDDEN'))) ?? 'hidden'
  }

  /** Returns false if the topic exists. @throws SluiceError FORBIDDEN */
  create(): Promise<boolean> {
    return this.#sluice.createTopic(this.name, { partitions: 1, partitionsMax: 1, ...this.#settings })
  }

  /** Applies the settings that were never set. @throws SluiceError FORBIDDEN, UNSUPPORTED_VERSION */
  async repair(): Promise<void> {
    const found = this.#found
    if (typeof found === 'string' || found.unset_settings === undefined) return
    if (!this.isIncomplete && ('partitions_max' in found || 'growth' in found)) return
    const body = { ...this.#repairs, partitions_max: 1, if_missing: true }
    await this.#sluice.request('PATCH', `/topics/${this.name}`, body)
  }

  /** Creates the topic without its settings, as a publish would. That needs only the scope `publish`. */
  async createBare(): Promise<void> {
    const id = await this.#sluice.createProducer(this.name)
    await this.inspect()
    this.#bare = JSON.stringify(this.#found)
    await this.#sluice.request('POST', '/producer/deregister', { producer_id: id, topic_name: this.name })
  }

  /** The settings by their fields in the HTTP API. On an existing topic, `retentionAckedMs` is left to the group. */
  get #repairs(): Record<string, unknown> {
    const { retentionAckedMs: _, compacted, ...settings } = this.#settings
    const fields = Object.entries({ ...settings, ...(compacted === true && { retentionByKey: true }) })
    return Object.fromEntries(
      fields.map(([key, value]) => [key.replace(/[A-Z]/g, '_$&').toLowerCase(), value]),
    )
  }

  #isUnset(field: string): boolean {
    const found = this.#found
    if (typeof found === 'string') return false
    // Version 0.9.0 does not tell, so only the process that has created a bare topic knows, until the topic changes.
    return found.unset_settings?.includes(field) ?? JSON.stringify(found) === this.#bare
  }
}
