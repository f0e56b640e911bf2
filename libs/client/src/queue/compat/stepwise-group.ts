import { register } from '../../consume/registration/registration.js'
import { allEnded } from '../../jobs/bulk-steps.js'
import { JobRequests, type TopicGroup } from '../../jobs/job-requests.js'
import { describeTopic } from '../../requests/cluster-info.js'
import type { ClusterRequests, RequestOptions } from '../../requests/cluster-requests.js'
import { createTopic } from '../../requests/create-topic.js'
import { segmentOf } from '../../requests/path-segment.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import type { QueueOptions } from '../queue.js'

/** The most partitions with which a request may create a topic. */
const PARTITIONS_MAX = 64

export interface QueueGroupParts {
  readonly requests: ClusterRequests
  readonly timeoutMs: number
  /** Aborts when the client closes. */
  readonly closed: AbortSignal
  readonly topics: readonly string[]
  readonly group: string
}

/** Manages a queue below feature level 10, with separate requests for each topic. Its retentions are those of the topics. */
export class StepwiseGroup {
  readonly #parts: QueueGroupParts

  constructor(parts: QueueGroupParts) {
    this.#parts = parts
  }

  async create({ deadLetterRetentionMs, ...options }: QueueOptions): Promise<void> {
    const { topics } = this.#parts
    const isGrowingPaused = topics.length > 1 && (await this.#isPausedButIncomplete())
    for (const topic of topics) await this.#createIn(topic, options)
    if (isGrowingPaused) await this.setPaused(true)
    if (typeof deadLetterRetentionMs === 'number') await this.#retainDeadLetters(deadLetterRetentionMs)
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
    const { retentionAckedMs, ...settings } = given
    const retention = typeof retentionAckedMs === 'number' && { retention_acked_ms: retentionAckedMs }
    // A topic that is created without a retention gets the cluster's default, which would also delete unfinished jobs.
    const isNew =
      retention && (await createTopic(requests, { topic_name: topic, ...retention }, this.#setup()))
    await register({ requests, timeoutMs, topic, options: { ...settings, group }, isSetup: true }, closed)
    if (retention && !isNew) await this.#alter(topic, retention)
  }

  /** A topic that is added to a paused queue must not run. */
  async #isPausedButIncomplete(): Promise<boolean> {
    const { topics } = this.#parts
    const found = await allEnded(
      topics.map((topic) =>
        this.#describeIn(topic, this.#setup()).catch(ignoring('TOPIC_NOT_FOUND', 'GROUP_NOT_FOUND')),
      ),
    )
    const groups = found.filter((group) => group !== undefined)
    const isPaused = groups.every(({ paused, replaced_by }) => paused && replaced_by === undefined)
    return groups.length > 0 && groups.length < topics.length && isPaused
  }

  async #retainDeadLetters(retentionMs: number): Promise<void> {
    const { requests, topics } = this.#parts
    const groups = await allEnded(topics.map((topic) => this.#describeIn(topic)))
    const byName = new Map(groups.toReversed().map((group) => [group.settings.dead_letter_topic, group]))
    for (const [name, { dead_letter_topic_users: userCount }] of byName)
      if (userCount > groups.filter(({ settings }) => settings.dead_letter_topic === name).length)
        await this.#checkNotShortened(name, retentionMs)
    const retention = { retention_ms: retentionMs }
    for (const [name, { topic }] of byName) {
      // At the first failure, the cluster would also give it as many partitions as its source has.
      const { partitions } = await describeTopic(requests, topic, this.#options())
      const fields = {
        topic_name: name,
        partitions: Math.min(partitions.length, PARTITIONS_MAX),
        ...retention,
      }
      if (!(await createTopic(requests, fields, this.#options()))) await this.#alter(name, retention)
    }
  }

  async #checkNotShortened(sharedTopic: string, retentionMs: number): Promise<void> {
    const known = await describeTopic(this.#parts.requests, sharedTopic, this.#options()).catch(
      ignoring('TOPIC_NOT_FOUND'),
    )
    if (retentionMs >= (known?.retentionMs ?? Infinity)) return
    throw new SluiceError(
      'GROUP_MISMATCH',
      `deadLetterRetentionMs would also delete the failed jobs of other groups that use ${sharedTopic}. Give this queue its own deadLetterTopic, or set the retentionMs of that topic with createTopic() or alterTopic().`,
      { retriable: false, outcome: 'unknown' },
    )
  }

  async #alter(topic: string, fields: object): Promise<void> {
    await this.#parts.requests.send('PATCH', `topics/${segmentOf(topic, 'topic')}`, fields, this.#options())
  }

  async #describe(): Promise<readonly TopicGroup[]> {
    const groups = await allEnded(this.#parts.topics.map((topic) => this.#describeIn(topic)))
    for (const group of groups) this.#checkNotReplaced(group)
    return groups
  }

  #describeIn(topic: string, options = this.#options()): Promise<TopicGroup> {
    const { requests, group } = this.#parts
    return new JobRequests(requests, { topic, group }).describeGroup(options)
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

function ignoring(...codes: readonly string[]): (error: unknown) => undefined {
  return (error) => {
    if (!codes.some((code) => isCode(error, code))) throw error
    return undefined
  }
}
