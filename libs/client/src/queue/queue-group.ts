import { register } from '../consume/registration.js'
import { allEnded } from '../jobs/bulk-steps.js'
import { JobRequests, type TopicGroup } from '../jobs/job-requests.js'
import { describeTopic } from '../requests/cluster-info.js'
import type { ClusterRequests, RequestOptions } from '../requests/cluster-requests.js'
import { createTopic } from '../requests/create-topic.js'
import { segmentOf } from '../requests/path-segment.js'
import { SluiceError } from '../sluice-error.js'
import type { QueueOptions } from './queue.js'

/** The most partitions with which a request may create a topic. */
const PARTITIONS_MAX = 64

interface QueueGroupParts {
  readonly requests: ClusterRequests
  readonly timeoutMs: number
  /** Aborts when the client closes. */
  readonly closed: AbortSignal
  readonly topics: readonly string[]
  readonly group: string
}

/** Creates, pauses and resumes a queue's consumer group in all of its topics. */
export class QueueGroup {
  readonly #parts: QueueGroupParts

  constructor(parts: QueueGroupParts) {
    this.#parts = parts
  }

  async create(options: QueueOptions): Promise<void> {
    for (const topic of this.#parts.topics) await this.#createIn(topic, options)
  }

  async setPaused(isPaused: boolean): Promise<void> {
    const { requests } = this.#parts
    const groups = await this.#describe()
    await allEnded(
      groups.map(async ({ topic, consumer_id }) => {
        const reply = await (isPaused
          ? requests.post('consumer/pause', { topic, consumer_id }, this.#options())
          : requests.post('consumer/resume', { topic, consumer_id, keep_replacement: true }, this.#options()))
        this.#checkNotReplaced({ ...reply, topic })
      }),
    )
  }

  async isPaused(): Promise<boolean> {
    return (await this.#describe()).every(({ paused }) => paused)
  }

  async #createIn(topic: string, given: QueueOptions): Promise<void> {
    const { requests, timeoutMs, closed, group } = this.#parts
    const { retentionAckedMs, deadLetterRetentionMs, ...settings } = given
    const retention = typeof retentionAckedMs === 'number' && { retention_acked_ms: retentionAckedMs }
    // A topic that is created without a retention gets the cluster's default, which would also delete unfinished jobs.
    const isNew =
      retention && (await createTopic(requests, { topic_name: topic, ...retention }, this.#setup()))
    await register({ requests, timeoutMs, topic, options: { ...settings, group }, isSetup: true }, closed)
    if (retention && !isNew) await this.#alter(topic, retention)
    if (typeof deadLetterRetentionMs === 'number') await this.#retainDeadLetters(topic, deadLetterRetentionMs)
  }

  /** Like the cluster at the first failure, it creates the dead-letter topic with as many partitions as its source has. */
  async #retainDeadLetters(topic: string, retentionMs: number): Promise<void> {
    const { requests } = this.#parts
    const name = (await this.#describeIn(topic)).settings.dead_letter_topic
    const { partitions } = await describeTopic(requests, topic, this.#options())
    const retention = { retention_ms: retentionMs }
    const fields = { topic_name: name, partitions: Math.min(partitions.length, PARTITIONS_MAX), ...retention }
    if (!(await createTopic(requests, fields, this.#options()))) await this.#alter(name, retention)
  }

  async #alter(topic: string, fields: object): Promise<void> {
    await this.#parts.requests.send('PATCH', `topics/${segmentOf(topic, 'topic')}`, fields, this.#options())
  }

  async #describe(): Promise<readonly TopicGroup[]> {
    const groups = await allEnded(this.#parts.topics.map((topic) => this.#describeIn(topic)))
    for (const group of groups) this.#checkNotReplaced(group)
    return groups
  }

  #describeIn(topic: string): Promise<TopicGroup> {
    const { requests, group } = this.#parts
    return new JobRequests(requests, { topic, group }).describeGroup(this.#options())
  }

  /** A replaced group is always paused, but its jobs run. */
  #checkNotReplaced({ topic, replaced_by: successors }: Pick<TopicGroup, 'topic' | 'replaced_by'>): void {
    if (successors === undefined) return
    const replacement =
      successors.length === 0 ? 'is being replaced' : `has been replaced by ${successors.join(', ')}`
    throw new SluiceError(
      'GROUP_MISMATCH',
      `In topic ${topic}, group ${this.#parts.group} ${replacement}. Pass the new group's name to queue().`,
      { retriable: false, outcome: 'unknown' },
    )
  }

  #setup(): RequestOptions {
    const options = this.#options()
    return { ...options, ...this.#parts.requests.startup.forSetup(options.deadline) }
  }

  #options(): RequestOptions {
    return { deadline: performance.now() + this.#parts.timeoutMs, isPaced: true }
  }
}
