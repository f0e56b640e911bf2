import type { ActivityReporter, MetadataFollower, PartitionClient } from '@sluice/broker-client'
import type { MessagePosition, StatsRequest } from '@sluice/contracts'
import { hasDeadLetterName } from '@sluice/domain'
import { type Clock, endedWithin, SharedRun, Task } from '@sluice/foundation'
import type { ProcessReports } from '@sluice/service'
import { BrokerQueries } from './broker-queries.js'
import { DeadLetterOwners, type ExpiredLetters } from './dead-letter-owners.js'
import { CONFIRM_MS, type Doubts } from './doubts.js'
import { type GroupStats, groupStats } from './group-stats.js'
import type { History, Trends } from './history.js'
import { brokerProblems } from './problems/broker-problems.js'
import { certificateProblems } from './problems/certificate-problems.js'
import { stallProblems } from './problems/stall-problems.js'
import { deadLetterProblem, expiredLetterProblem } from './problems/dead-letter-problems.js'
import { differingVersions, missingListeners } from './problems/deployment-problems.js'
import { type FaultTolerance, faultToleranceOf, faultToleranceProblems } from './problems/fault-tolerance.js'
import { groupProblem, idleGroups, mayBeStalled } from './problems/group-problems.js'
import { HeldPartitions } from './problems/held-partitions.js'
import { withBrokenLinks } from './problems/link-problems.js'
import { isInOrAfterMaintenance, longMaintenance, withPlannedStops } from './problems/maintenance-problems.js'
import { outOfSyncProblems } from './problems/out-of-sync-brokers.js'
import {
  blockedShrinks,
  heldDeletions,
  heldMessages,
  replicaProblems,
} from './problems/partition-problems.js'
import type { Problem } from './problems/problem.js'
import { reachedLimitProblems } from './problems/reached-limit-problems.js'
import { replacementProblem } from './problems/replacement-problems.js'
import { differingReplicas, differingStates, laggingReplicas } from './problems/replication-problems.js'
import { damagedStorage, evictedResults } from './problems/storage-problems.js'
import { mistypedGroups } from './problems/mistyped-groups.js'
import { scheduleKeyProblems } from './problems/schedule-key-problems.js'
import { rolledBackDatabases } from './problems/database-rollback.js'
import { recoveringBrokers } from './problems/log-recovery.js'
import { slowStorage } from './problems/slow-storage.js'
import { clockProblems, lateSchedules } from './problems/time-problems.js'
import { UncommittedGroups } from './problems/uncommitted-groups.js'
import { gapsOf, type Health, healthOf } from './problems/verdict.js'
import {
  type GroupSnapshot,
  type PartitionSnapshot,
  reportsOf,
  type Snapshot,
  snapshotOf,
} from './snapshot.js'
import { messageCount, partitionsByTopic } from './topic-stats.js'

export interface ExaminerParts {
  readonly metadata: Pick<MetadataFollower, 'state' | 'refresh' | 'callBroker'>
  readonly partitions: Pick<PartitionClient, 'read'>
  readonly activity: Pick<ActivityReporter, 'lastSeen'>
  readonly clock: Clock
  readonly expectsFaultTolerance: boolean
  readonly processes?: Pick<ProcessReports, 'current'>
}

interface ExaminedGroup {
  readonly stats: GroupStats
  readonly problem: Problem | undefined
  /** The open transaction that explains all of the group's lag. */
  readonly cause: Problem | undefined
  readonly isUndecided: boolean
}

interface Examined {
  readonly snapshot: Snapshot
  readonly groups: readonly ExaminedGroup[]
  /** By dead-letter topic. */
  readonly deadLetters: ReadonlyMap<string | null, Problem>
  readonly health: Health
  readonly faultTolerance: FaultTolerance
}

type TimeOf = (message: MessagePosition) => number | undefined

export const STATISTICS = 'cluster statistics'
/** Statistics are needed most when the metadata has no leader, so they then wait only this long for a fresh copy. */
const REFRESH_MS = 1000
/** The age of a backlog costs a database read, so the verdict looks it up only for recently active groups. */
const TIMED = { groupsMin: 20, silentMsMax: 60_000 }

/** Takes brief or full snapshots of the cluster, and applies the rules to them. Concurrent requests share the work. */
export class Examiner {
  readonly brokers: BrokerQueries
  readonly snapshot = new SharedRun(() => this.#takeSnapshot())
  readonly examined = new SharedRun(() => this.#examine())
  readonly #parts: ExaminerParts
  readonly #history: History
  readonly #doubts: Doubts
  readonly #request: StatsRequest
  readonly #owners: DeadLetterOwners
  #wasRefreshed = true

  constructor(
    parts: ExaminerParts,
    { history, doubts }: { readonly history: History; readonly doubts: Doubts },
    request: StatsRequest,
  ) {
    this.#doubts = doubts
    this.#parts = parts
    this.#history = history
    this.#request = request
    this.brokers = new BrokerQueries(parts.metadata)
    this.#owners = new DeadLetterOwners(parts.partitions)
  }

  async freshSnapshot(): Promise<{ readonly snapshot: Snapshot; readonly isRefreshed: boolean }> {
    let isRefreshed = false
    const refresh = this.#parts.metadata.refresh().then(() => (isRefreshed = true))
    await endedWithin([refresh], REFRESH_MS)
    const [snapshot] = await Promise.all([
      this.#doubts.resolve(() => this.snapshot.ask()),
      // The metadata's leadership may be moving.
      this.#wasRefreshed && endedWithin([refresh], CONFIRM_MS - REFRESH_MS),
    ])
    this.#wasRefreshed = isRefreshed
    return { snapshot, isRefreshed }
  }

  async #takeSnapshot(): Promise<Snapshot> {
    const reports = await this.brokers.reports(this.#request)
    const snapshot = snapshotOf(this.#parts.metadata.state, reports, this.#parts.clock.now(), this.#request)
    this.#doubts.observe(snapshot)
    return snapshot
  }

  async #examine(): Promise<Examined> {
    const { snapshot: taken, isRefreshed } = await this.freshSnapshot()
    const task = new Task(STATISTICS)
    await task.yield()
    const snapshot = { ...taken, groups: this.#byActivity(taken) }
    const letterTopics = deadLetterTopics(snapshot)
    const letterPartitions = [...letterTopics.values()].flat()
    const timed = snapshot.groups.filter(
      (group, i) =>
        this.#request.isBrief !== true ||
        i < TIMED.groupsMin ||
        this.#silentMs(group, snapshot.at) < TIMED.silentMsMax,
    )
    const uncommitted = new UncommittedGroups(snapshot)
    const [timeOf, clocks] = await Promise.all([
      this.#owners
        .update(letterPartitions)
        .then(() =>
          this.brokers.times(snapshot, [
            ...letterPartitions.flatMap((partition) => this.#owners.newestFailure(partition)),
            ...timed.flatMap(oldestMessages),
            ...heldMessages(snapshot),
            ...uncommitted.messages,
          ]),
        ),
      this.brokers.clocks(snapshot, this.#parts.clock),
    ])
    const held = new HeldPartitions(snapshot)
    const trends = await task.run(this.#history.trends(snapshot))
    const groups = await task.map(
      snapshot.groups,
      this.#groupExaminer(snapshot, letterTopics, { uncommitted, held, trends }, timeOf),
    )
    await task.yield()
    const failing = groups.flatMap(({ stats }) =>
      (stats.dead_letters ?? 0) > (stats.expired_letters ?? 0) ? [stats] : [],
    )
    const deadLetters = deadLetterProblems(letterTopics, this.#owners, failing, timeOf, snapshot.at)
    const { state } = this.#parts.metadata
    const faultTolerance = faultToleranceOf(snapshot, state, isRefreshed)
    // This read manager's own reports count even if it cannot connect to any broker.
    const processes = [
      ...reportsOf(snapshot).flatMap(({ stats }) => stats.certificates ?? []),
      ...(this.#parts.processes?.current ?? []),
    ]
    const ofBrokers = withBrokenLinks(snapshot, brokerProblems(snapshot))
    const problems = [
      ...(isRefreshed ? withPlannedStops(state, ofBrokers) : ofBrokers),
      ...longMaintenance(snapshot),
      ...slowStorage(snapshot),
      ...rolledBackDatabases(snapshot),
      ...recoveringBrokers(snapshot),
      ...replicaProblems(snapshot, state),
      ...(this.#parts.expectsFaultTolerance ? faultToleranceProblems(faultTolerance) : []),
      ...damagedStorage(snapshot),
      ...evictedResults(snapshot, state),
      ...differingReplicas(snapshot),
      ...differingStates(snapshot),
      ...laggingReplicas(snapshot),
      ...clockProblems(snapshot, clocks, state, this.#parts.clock.jump?.sizeMs),
      ...lateSchedules(snapshot),
      ...scheduleKeyProblems(snapshot, state),
      ...mistypedGroups(snapshot),
      ...missingListeners(snapshot, state),
      ...differingVersions(snapshot),
      ...certificateProblems(snapshot, processes),
      ...stallProblems(processes),
      ...reachedLimitProblems(processes),
      ...held.problems(),
      ...heldDeletions(snapshot, state, timeOf),
      ...blockedShrinks(snapshot),
      ...idleGroups(snapshot),
      ...deadLetters.values(),
      ...[...letterTopics].flatMap(
        ([topic, partitions]) => expiredLetterProblem(state, topic, this.#owners.expired(partitions)) ?? [],
      ),
      ...groups.toSorted((a, b) => liveLag(b) - liveLag(a)).flatMap(({ problem }) => problem ?? []),
    ]
    const outOfSync = this.#history.outOfSync.filter((id) => !isInOrAfterMaintenance(snapshot, id))
    problems.push(...outOfSyncProblems(snapshot, outOfSync, problems))
    const unchecked = [...gapsOf(snapshot)]
    for (const [id, clock] of clocks)
      // A broker in maintenance may have stopped since it reported its statistics.
      if (clock === undefined && state.broker(id)?.state !== 'maintenance')
        unchecked.push(`Broker ${id} did not report its clock.`)
    if (!isRefreshed) unchecked.push('The metadata leader did not respond.')
    const undecided = groups.find(({ isUndecided }) => isUndecided)
    if (undecided !== undefined)
      unchecked.push(
        `Group ${undecided.stats.group} in ${undecided.stats.topic!} may be stalled. The read manager can tell a minute after its start.`,
      )
    return { snapshot, groups, deadLetters, faultTolerance, health: healthOf(problems, unchecked) }
  }

  #groupExaminer(
    snapshot: Snapshot,
    letterTopics: ReadonlyMap<string, readonly PartitionSnapshot[]>,
    {
      uncommitted,
      held,
      trends,
    }: { readonly uncommitted: UncommittedGroups; readonly held: HeldPartitions; readonly trends: Trends },
    timeOf: TimeOf,
  ): (group: GroupSnapshot) => ExaminedGroup {
    const { at: now } = snapshot
    return (group) => {
      const { key, consumer } = group
      const times = oldestMessages(group).map(timeOf)
      const letters = consumer?.leases && (letterTopics.get(consumer.leases.deadLetterTopic) ?? [])
      const stats = groupStats(group, {
        now,
        lastSeenAt: consumer && this.#lastSeenAt(consumer.id),
        oldestAt:
          times.length === 0 || times.includes(undefined) ? undefined : Math.min(...(times as number[])),
        consumeRate: trends.consumeRate(key),
        deadLetters: letters === undefined ? null : this.#owners.count(consumer!.id, letters),
        expiredLetters: sumOf(
          this.#owners.expired(letters ?? []).filter((one) => one.consumerId === consumer?.id),
        ),
      })
      const lastMinute = trends.lastMinute(key)
      const problem =
        replacementProblem(this.#parts.metadata.state, consumer) ??
        groupProblem(group, stats, lastMinute, now)
      const cause = held.causeOf(group, problem)
      return {
        stats,
        problem: (cause === undefined ? problem : undefined) ?? uncommitted.problemOf(group, timeOf),
        cause,
        isUndecided: (cause ?? problem) === undefined && mayBeStalled(stats, lastMinute),
      }
    }
  }

  /** Puts the most recently active groups first, so that abandoned ones neither delay nor hide their problems. */
  #byActivity({ groups, at }: Snapshot): readonly GroupSnapshot[] {
    return groups
      .map((group) => ({ group, silentMs: this.#silentMs(group, at) }))
      .sort((a, b) => a.silentMs - b.silentMs)
      .map(({ group }) => group)
  }

  #silentMs({ consumer, kafka }: GroupSnapshot, now: number): number {
    return consumer === undefined ? (kafka?.idleMs ?? 0) : now - (this.#lastSeenAt(consumer.id) ?? 0)
  }

  /** Includes this process's own record, because the metadata is not updated while it has no leader. */
  #lastSeenAt(consumerId: number): number | undefined {
    const { metadata, activity } = this.#parts
    const recorded = metadata.state.healthCheck('consumer', consumerId)?.lastSeenAt
    return recorded && Math.max(recorded, activity.lastSeen('consumer', consumerId) ?? 0)
  }
}

/** Ignores the lag of an inactive group, which is highest for those that were abandoned first. */
function liveLag({ stats }: ExaminedGroup): number {
  return stats.state === 'inactive' ? 0 : (stats.lag ?? 0)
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

/** @param failing the groups that have dead letters of jobs which did not expire */
function deadLetterProblems(
  topics: ReadonlyMap<string, readonly PartitionSnapshot[]>,
  owners: DeadLetterOwners,
  failing: readonly GroupStats[],
  timeOf: TimeOf,
  now: number,
): Examined['deadLetters'] {
  const problems = new Map<string, Problem>()
  for (const [topic, partitions] of topics) {
    const newest = partitions.flatMap((partition) => owners.newestFailure(partition))
    const newestAt = Math.max(...newest.map((one) => timeOf(one) ?? 0), 0)
    const expiredCount = sumOf(owners.expired(partitions))
    const problem = deadLetterProblem({
      topic,
      count: (messageCount(partitions.filter(({ led }) => led !== undefined)) ?? 0) - expiredCount,
      expiredCount,
      unreadCount: owners.unreadCount(partitions),
      newestAgeMs: now - newestAt,
      groups: failing.flatMap((one) =>
        one.dead_letter_topic === topic ? [{ topic: one.topic!, group: one.group }] : [],
      ),
    })
    if (problem !== undefined) problems.set(topic, problem)
  }
  return problems
}

function sumOf(letters: readonly ExpiredLetters[]): number {
  return letters.reduce((sum, { count }) => sum + count, 0)
}

/** Returns the oldest unacknowledged message in each partition in which a group has lag. */
function oldestMessages({ positions }: GroupSnapshot): readonly MessagePosition[] {
  return [...positions].flatMap(([raftGroupId, position]) =>
    position === undefined || position.lag === 0 ? [] : [[raftGroupId, position.first] as const],
  )
}
