import {
  type ActivityReporter,
  type MetadataFollower,
  type PartitionClient,
  SharedRun,
} from '@sluice/broker-client'
import type { MessagePosition, ResponseOf } from '@sluice/contracts'
import { hasDeadLetterName } from '@sluice/domain'
import { type Clock, endedWithin } from '@sluice/foundation'
import { erasedFrom } from '@sluice/metadata'
import type { Logger } from 'pino'
import { BrokerQueries } from './broker-queries.js'
import { DeadLetterOwners } from './dead-letter-owners.js'
import { type GroupStats, groupStats } from './group-stats.js'
import { History, SAMPLE_MS } from './history.js'
import { clusterProblems, deadLetterProblem, groupProblem, type Problem } from './problems.js'
import { type GroupSnapshot, type PartitionSnapshot, type Snapshot, snapshotOf } from './snapshot.js'
import { messageCount, partitionsByTopic, type TopicStats, topicStats } from './topic-stats.js'

interface StatsParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'callBroker'>
  readonly partitions: Pick<PartitionClient, 'read'>
  readonly activity: Pick<ActivityReporter, 'lastSeen'>
  readonly clock: Clock
  readonly logger: Logger
}

/** All consumer groups, and the problems of their dead-letter topics. */
interface Examined {
  readonly snapshot: Snapshot
  readonly groups: readonly { readonly stats: GroupStats; readonly problem: Problem | undefined }[]
  /** By dead-letter topic. */
  readonly deadLetters: ReadonlyMap<string | null, Problem>
}

type TimeOf = (message: MessagePosition) => number | undefined

/** Maximum number of problems, and of unhealthy partitions, in the overview. */
const LISTED_MAX = 200
/** Statistics are needed most when the metadata has no leader, so they wait only this long for a fresh copy. */
const REFRESH_MS = 1000
/** The delay of the first sample after the start, in milliseconds. */
const FIRST_SAMPLE_MS = 1000

/** Samples the cluster in the background, and serves its statistics and problems. Concurrent requests share the work. */
export class ClusterStats {
  readonly #parts: StatsParts
  readonly #brokers: BrokerQueries
  readonly #owners: DeadLetterOwners
  readonly #history = new History()
  readonly #snapshot = new SharedRun(() => this.#takeSnapshot())
  readonly #topics = new SharedRun(() => this.#measureTopics())
  readonly #examined = new SharedRun(() => this.#examine())
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  constructor(parts: StatsParts) {
    this.#parts = parts
    this.#brokers = new BrokerQueries(parts.metadata)
    this.#owners = new DeadLetterOwners(parts.partitions)
  }

  start(): void {
    this.#sampleAfter(FIRST_SAMPLE_MS)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
  }

  topics(): Promise<readonly TopicStats[]> {
    return this.#topics.ask()
  }

  /** @param name selects the groups with this name */
  async groups(name: string | undefined): Promise<Omit<ResponseOf<'listGroupStats'>, 'status' | 'message'>> {
    const { snapshot, groups, deadLetters } = await this.#examined.ask()
    return {
      groups: groups
        .filter(({ stats }) => name === undefined || stats.group === name)
        .map(({ stats, problem }) => {
          const letters = stats.dead_letters === 0 ? undefined : deadLetters.get(stats.dead_letter_topic)
          return { ...stats, problems: [problem, letters].filter((one) => one !== undefined) }
        }),
      ...(snapshot.lacksKafkaGroups && { kafka_unavailable: true }),
    }
  }

  async overview(): Promise<Omit<ResponseOf<'getOverview'>, 'status' | 'message'>> {
    const { snapshot, groups, deadLetters } = await this.#examined.ask()
    const byLag = groups.toSorted((a, b) => (b.stats.lag ?? 0) - (a.stats.lag ?? 0))
    const problems = [
      ...clusterProblems(snapshot),
      ...deadLetters.values(),
      ...byLag.flatMap(({ problem }) => problem ?? []),
    ].sort((a, b) => Number(b.severity === 'error') - Number(a.severity === 'error'))
    const partitions = [...snapshot.partitions.values()]
    const unhealthy = ['leaderless', 'under-replicated'].flatMap((state) =>
      partitions.filter(({ health }) => health === state),
    )
    const isIncomplete = snapshot.lacksKafkaGroups || [...snapshot.brokers.values()].includes('unreported')
    return {
      problems: problems.slice(0, LISTED_MAX),
      problem_count: problems.length,
      ...(isIncomplete && { incomplete: true }),
      topic_count: partitionsByTopic(snapshot).size,
      partition_count: partitions.length,
      group_count: new Set(groups.map(({ stats }) => `${stats.protocol}/${stats.group}`)).size,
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
    this.#timer = setTimeout(() => {
      void this.#snapshot
        .ask()
        .then((snapshot) => this.#history.record(snapshot))
        .catch((err: unknown) => this.#parts.logger.warn({ err }, 'could not sample the statistics'))
        .finally(() => this.#sampleAfter(untilNextSample(this.#parts.clock.now())))
    }, delayMs).unref()
  }

  async #takeSnapshot(): Promise<Snapshot> {
    const reports = await this.#brokers.reports()
    return snapshotOf(this.#parts.metadata.state, reports, this.#parts.clock.now())
  }

  async #freshSnapshot(): Promise<Snapshot> {
    await endedWithin([this.#parts.metadata.refresh()], REFRESH_MS)
    return this.#snapshot.ask()
  }

  async #measureTopics(): Promise<readonly TopicStats[]> {
    const snapshot = await this.#freshSnapshot()
    const trends = this.#history.trends(snapshot)
    return topicStats(snapshot, trends, await this.#brokers.sizes(snapshot))
  }

  async #examine(): Promise<Examined> {
    const snapshot = await this.#freshSnapshot()
    const { at: now } = snapshot
    const trends = this.#history.trends(snapshot)
    const letterTopics = deadLetterTopics(snapshot)
    const letterPartitions = [...letterTopics.values()].flat()
    const [timeOf] = await Promise.all([
      this.#brokers.times(snapshot, [
        ...letterPartitions.flatMap(newestMessage),
        ...snapshot.groups.flatMap(oldestMessages),
      ]),
      this.#owners.update(letterPartitions),
    ])
    const groups = snapshot.groups.toSorted(byName).map((group) => {
      const { key, consumer } = group
      const times = oldestMessages(group).map(timeOf)
      const stats = groupStats(group, {
        now,
        lastSeenAt: consumer && this.#lastSeenAt(consumer.id),
        oldestAt:
          times.length === 0 || times.includes(undefined) ? undefined : Math.min(...(times as number[])),
        consumeRate: trends.consumeRate(key),
        deadLetters:
          consumer?.leases === undefined
            ? null
            : this.#owners.count(consumer.id, letterTopics.get(consumer.leases.deadLetterTopic) ?? []),
      })
      return { stats, problem: groupProblem(stats, trends.lastMinute(key), now) }
    })
    const failing = groups.flatMap(({ stats }) => ((stats.dead_letters ?? 0) > 0 ? [stats] : []))
    return { snapshot, groups, deadLetters: deadLetterProblems(letterTopics, failing, timeOf, now) }
  }

  /** Includes this process's own record, because the metadata is not updated while it has no leader. */
  #lastSeenAt(consumerId: number): number | undefined {
    const { metadata, activity } = this.#parts
    const recorded = metadata.state.healthCheck('consumer', consumerId)?.lastSeenAt
    return recorded && Math.max(recorded, activity.lastSeen('consumer', consumerId) ?? 0)
  }
}

/** Samples are taken at round times, so that the histories of all read managers agree. */
function untilNextSample(now: number): number {
  return 1.5 * SAMPLE_MS - ((now + SAMPLE_MS / 2) % SAMPLE_MS)
}

/** Returns the partitions of each existing topic that receives dead letters. */
function deadLetterTopics(snapshot: Snapshot): ReadonlyMap<string, readonly PartitionSnapshot[]> {
  const named = new Set<string | undefined>(
    snapshot.groups.map(({ consumer }) => consumer?.leases?.deadLetterTopic),
  )
  return new Map(
    [...partitionsByTopic(snapshot)].filter(([name]) => named.has(name) || hasDeadLetterName(name)),
  )
}

/** @param failing the groups that have dead letters */
function deadLetterProblems(
  topics: ReadonlyMap<string, readonly PartitionSnapshot[]>,
  failing: readonly GroupStats[],
  timeOf: TimeOf,
  now: number,
): Examined['deadLetters'] {
  const problems = new Map<string, Problem>()
  for (const [topic, partitions] of topics) {
    const newestAt = Math.max(...partitions.flatMap(newestMessage).map((one) => timeOf(one) ?? 0), 0)
    const problem = deadLetterProblem({
      topic,
      count: messageCount(partitions.filter(({ led }) => led !== undefined)) ?? 0,
      newestAgeMs: now - newestAt,
      groups: [...new Set(failing.flatMap((one) => (one.dead_letter_topic === topic ? [one.group] : [])))],
    })
    if (problem !== undefined) problems.set(topic, problem)
  }
  return problems
}

/** Returns the newest message of a partition that has not been discarded, if there is one. */
function newestMessage({ info, led }: PartitionSnapshot): readonly MessagePosition[] {
  if (led === undefined) return []
  const erased = new Set(erasedFrom(info, led.start))
  let offset = led.end - 1
  while (erased.has(offset)) offset--
  return offset < led.start ? [] : [[info.groupId, offset]]
}

/** Returns the oldest unacknowledged message in each partition in which a group has lag. */
function oldestMessages({ positions }: GroupSnapshot): readonly MessagePosition[] {
  return [...positions].flatMap(([groupId, position]) =>
    position === undefined || position.lag === 0 ? [] : [[groupId, position.first] as const],
  )
}

function byName(a: GroupSnapshot, b: GroupSnapshot): number {
  const [first, second] = a.name === b.name ? [a.topic ?? '', b.topic ?? ''] : [a.name, b.name]
  return first < second ? -1 : Number(first > second)
}
