import type { ResponseOf } from '@sluice/contracts'
import { delay, SharedRun, systemClock, Task } from '@sluice/foundation'
import type { Logger } from 'pino'
import type { KafkaGroups } from '../kafka-groups.js'
import { Doubts } from './doubts.js'
import { Examiner, type ExaminerParts, STATISTICS } from './examiner.js'
import type { GroupStats } from './group-stats.js'
import { History, SAMPLE_MS } from './history.js'
import { type GroupStatsRequest, omittedKafkaGroups, withOmittedKafkaGroups } from './omitted-kafka-groups.js'
import { type HeldPartition, HeldPartitions } from './problems/held-partitions.js'
import type { Health } from './problems/verdict.js'
import type { Snapshot } from './snapshot.js'
import { partitionsByTopic, type TopicStats, topicStats } from './topic-stats.js'

interface StatsParts extends ExaminerParts {
  readonly logger: Logger
  readonly delay?: typeof delay
}

/** Maximum number of unhealthy partitions in the overview. */
const LISTED_MAX = 200
const FIRST_SAMPLE_MS = 1000

/** Samples the cluster in the background, and serves its statistics and problems. */
export class ClusterStats {
  readonly #parts: StatsParts
  readonly #history = new History()
  /** Serves the samples and the verdict, whose cost must not grow with the number of abandoned groups. */
  readonly #brief: Examiner
  /** Serves the lists of topics and groups. */
  readonly #full: Examiner
  readonly #topics = new SharedRun(() => this.#measureTopics())
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(parts: StatsParts) {
    this.#parts = parts
    const memory = { history: this.#history, doubts: new Doubts(parts.clock, parts.delay ?? delay) }
    this.#brief = new Examiner(parts, memory, { isBrief: true })
    this.#full = new Examiner(parts, memory, {})
  }

  start(): void {
    this.#sampleAfter(FIRST_SAMPLE_MS)
  }

  close(): void {
    this.#isClosed = true
    systemClock.clearTimeout(this.#timer)
  }

  topics(): Promise<readonly TopicStats[]> {
    return this.#topics.ask()
  }

  async groups(
    request: GroupStatsRequest,
    kafkaGroups: KafkaGroups,
    task: Task,
  ): Promise<Omit<ResponseOf<'listGroupStats'>, 'status' | 'message'>> {
    const { snapshot, groups, deadLetters } = await this.#full.examined.ask()
    await task.yield()
    const rows = groups
      .filter(({ stats }) => request.group === undefined || stats.group === request.group)
      .map(({ stats, problem, cause }) => {
        const letters =
          stats.dead_letters === (stats.expired_letters ?? 0)
            ? undefined
            : deadLetters.get(stats.dead_letter_topic)
        return { ...stats, problems: [cause, problem, letters].filter((one) => one !== undefined) }
      })
    const listed = await withOmittedKafkaGroups(rows, request, { snapshot, kafkaGroups })
    return {
      ...listed,
      groups: listed.groups.toSorted(byName),
      ...(snapshot.lacksKafkaGroups && { kafka_unavailable: true }),
    }
  }

  async heldPartitions(): Promise<readonly HeldPartition[]> {
    return new HeldPartitions(await this.#brief.snapshot.ask()).all
  }

  async health(): Promise<Health> {
    return (await this.#brief.examined.ask()).health
  }

  async overview(task: Task): Promise<Omit<ResponseOf<'getOverview'>, 'status' | 'message'>> {
    const { snapshot, health, faultTolerance } = await this.#brief.examined.ask()
    await task.yield()
    const partitions = [...snapshot.partitions.values()]
    const unhealthy = ['leaderless', 'under-replicated'].flatMap((state) =>
      partitions.filter(({ health }) => health === state),
    )
    return {
      ...health,
      fault_tolerance: faultTolerance,
      topic_count: partitionsByTopic(snapshot).size,
      partition_count: partitions.length,
      ...this.#countGroups(snapshot),
      unhealthy_partitions: unhealthy.slice(0, LISTED_MAX).map(({ info, led, missing }) => ({
        partition: info.name,
        topic: info.topic,
        leader: led?.leader ?? null,
        replicas: info.replicas,
        missing,
      })),
      history: this.#history.samples.map(({ at, publishRate, consumeRate, lag }) => ({
        time: new Date(at).toISOString(),
        publish_rate: publishRate,
        consume_rate: consumeRate,
        lag,
      })),
    }
  }

  #sampleAfter(delayMs: number): void {
    if (this.#isClosed) return
    this.#timer = systemClock
      .setTimeout(() => {
        void this.#brief.snapshot
          .ask()
          .then((snapshot) => new Task(STATISTICS).run(this.#history.record(snapshot)))
          .catch((err: unknown) => this.#parts.logger.warn({ err }, 'could not sample the statistics'))
          .finally(() => this.#sampleAfter(untilNextSample(this.#parts.clock.now())))
      }, delayMs)
      .unref()
  }

  async #measureTopics(): Promise<readonly TopicStats[]> {
    const { snapshot } = await this.#full.freshSnapshot()
    const task = new Task(STATISTICS)
    const trends = await task.run(this.#history.trends(snapshot))
    const sizes = await this.#full.brokers.sizes(snapshot)
    await task.yield()
    return topicStats(snapshot, trends, sizes)
  }

  #countGroups(snapshot: Snapshot): Pick<ResponseOf<'getOverview'>, 'group_count' | 'group_topic_count'> {
    const own = Array.from(this.#parts.metadata.state.groupConsumers(), ({ groupName }) => groupName)
    const kafka = snapshot.groups.flatMap((group) => group.kafka?.group ?? [])
    const omittedCount = omittedKafkaGroups(snapshot)
    return {
      group_count: new Set(own).size + new Set(kafka).size + omittedCount,
      group_topic_count: own.length + kafka.length + omittedCount,
    }
  }
}

function byName(a: GroupStats, b: GroupStats): number {
  const [first, second] = a.group === b.group ? [a.topic ?? '', b.topic ?? ''] : [a.group, b.group]
  return first < second ? -1 : Number(first > second)
}

/** Samples are taken at round times, so that the histories of all read managers agree. */
function untilNextSample(now: number): number {
  return 1.5 * SAMPLE_MS - ((now + SAMPLE_MS / 2) % SAMPLE_MS)
}
