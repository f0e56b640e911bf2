import type { Sluice, TopicChange } from '@sluice/client'
import { ignoring } from '../errors.js'

/** The response of `GET /topics/{topic}`. */
type Description = Readonly<Record<string, unknown>> & {
  readonly partitions: readonly string[]
  readonly retention_acked_ms?: number
  readonly topic_lineage: string
  /** Absent if the topic was created below feature level 11. */
  readonly purpose?: string | null
  readonly unset_settings?: readonly string[]
  readonly default_limits_keep_jobs?: true
}

const PURPOSE = 'bullmq'
/** The limits that delete unread messages. */
const LIMIT_FIELDS = ['retention_ms', 'retention_bytes', 'retention_messages']
const NO_LIMITS = { retentionMs: null, retentionBytes: null, retentionMessages: null }

/**
 * One of a queue's topics, with the settings that the backend wants it to have, and what it had at the last `inspect()`.
 * Until `close()`, every request of the client that creates the topic records the purpose `bullmq` in it.
 */
export class ManagedTopic {
  readonly name: string
  readonly close: () => void
  /** The number of the client's requests that could have created the topic, such as the registrations of its producer. */
  creatingCount = 0
  readonly #sluice: Sluice
  readonly #settings: TopicChange
  /** A topic is `hidden` if the access key has no scope for it. */
  #found: Description | 'missing' | 'hidden' = 'missing'

  constructor(sluice: Sluice, name: string, settings: TopicChange) {
    this.name = name
    this.#sluice = sluice
    this.#settings = { ...NO_LIMITS, ...settings }
    this.close = sluice.declareTopicPurpose(name, PURPOSE, () => this.creatingCount++)
  }

  get isMissing(): boolean {
    return this.#found === 'missing'
  }

  /** Whether the broker has recorded that the backend created the topic. */
  get isRecorded(): boolean {
    return this.#description?.purpose === PURPOSE
  }

  /** An id of the topic that changes when the topic is created again or restored. */
  get lineage(): string | undefined {
    return this.#description?.topic_lineage
  }

  /** How long the topic keeps acknowledged messages (`retention_acked_ms`), or 0 if that is not set. */
  get periodMs(): number {
    return this.#description?.retention_acked_ms ?? 0
  }

  /**
   * Whether the backend has created the topic, and no request, group or default has set how long it keeps acknowledged
   * messages.
   */
  get acceptsPeriod(): boolean {
    return this.isRecorded && this.periodMs === 0 && this.#isUnset('retention_acked_ms')
  }

  /** Whether the backend has created the topic, and it lacks a setting of the backend's that was never set. */
  get isIncomplete(): boolean {
    const lacks = ([field, value]: [string, unknown]): boolean =>
      value === null ? this.defaultLimits.includes(field) : this.#isUnset(field)
    return this.isRecorded && (Object.entries(this.#repairs).some(lacks) || this.#lacksMaximum)
  }

  /** The fields of the limits that the topic has copied from the cluster's default retention. */
  get defaultLimits(): string[] {
    return LIMIT_FIELDS.filter((field) => this.#description?.[field] !== undefined && this.#isUnset(field))
  }

  /** Whether the topic's default limits keep the jobs of its worker groups, as they do from feature level 12. */
  get keepsJobs(): boolean {
    return this.#description?.default_limits_keep_jobs === true
  }

  async inspect(): Promise<void> {
    const found = this.#sluice.request('GET', `/topics/${this.name}`) as Promise<Description>
    this.#found =
      (await found
        .catch(ignoring('TOPIC_NOT_FOUND'))
        .then((description) => description ?? ('missing' as const), ignoring('FORBIDDEN'))) ?? 'hidden'
  }

  /** Creates the topic unless it exists. @throws SluiceError FORBIDDEN */
  async create(): Promise<void> {
    await this.#sluice.createTopic(this.name, { partitions: 1, partitionsMax: 1, ...this.#settings })
    await this.inspect()
  }

  /** Creates the topic without its settings, as a publish would. That needs only the scope `publish`. */
  async createBare(): Promise<void> {
    const id = await this.#sluice.createProducer(this.name)
    await this.inspect()
    await this.#sluice.request('POST', '/producer/deregister', { producer_id: id, topic_name: this.name })
  }

  /**
   * Applies the settings that were never set, if the topic is recorded as the backend's.
   * @param periodMs how long to keep acknowledged messages (`retention_acked_ms`), unless that is already set
   * @throws SluiceError FORBIDDEN
   */
  async repair(periodMs?: number): Promise<void> {
    if (!this.isRecorded || (!this.isIncomplete && periodMs === undefined)) return
    await this.#sluice.request('PATCH', `/topics/${this.name}`, {
      ...this.#repairs,
      retention_acked_ms: periodMs,
      partitions_max: 1,
      if_missing: true,
    })
    await this.inspect()
  }

  get #description(): Description | undefined {
    return typeof this.#found === 'string' ? undefined : this.#found
  }

  /** The settings that the backend wants the topic to have, by their field names in the HTTP API. */
  get #repairs(): Record<string, unknown> {
    const { compacted, ...settings } = this.#settings
    const fields = Object.entries({ ...settings, ...(compacted === true && { retentionByKey: true }) })
    return Object.fromEntries(
      fields.map(([key, value]) => [key.replace(/[A-Z]/g, '_$&').toLowerCase(), value]),
    )
  }

  /** Whether the topic has one partition, and nothing that limits or directs its growth. */
  get #lacksMaximum(): boolean {
    const found = this.#description
    return found?.partitions.length === 1 && !('partitions_max' in found || 'growth' in found)
  }

  #isUnset(field: string): boolean {
    return this.#description?.unset_settings?.includes(field) === true
  }
}
