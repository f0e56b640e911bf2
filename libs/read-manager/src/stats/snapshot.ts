import {
  type AttemptStats,
  type StatsRequest,
  type BrokerStats,
  type KafkaGroupStats,
  kafkaLagOf,
  type PartitionStats,
  type PositionStats,
} from '@sluice/contracts'
import { GROUP_LOG } from '@sluice/domain'
import { type ConsumerInfo, isLeaving, type MetadataState, type PartitionInfo } from '@sluice/metadata'

/** A broker's statistics. `unreported` means that it responded with an error. */
export type BrokerReport = BrokerStats | 'down' | 'unreported'

export interface PartitionSnapshot {
  readonly info: PartitionInfo
  /** The partition's leader and offset range, or `undefined` if no broker reported them. */
  readonly led:
    | ({ readonly leader: number } & Pick<PartitionStats, 'start' | 'end' | 'abortedFrom'>)
    | undefined
  readonly health: 'healthy' | 'under-replicated' | 'leaderless' | 'unknown'
  /** The brokers whose replica is unreachable or is catching up. */
  readonly missing: readonly number[]
}

export type Position = Omit<PositionStats, 'consumerId'>

/** A consumer group of either protocol in one of its topics. */
export interface GroupSnapshot {
  /** Identifies the group and its topic across snapshots. */
  readonly key: string
  readonly name: string
  readonly topic: string | undefined
  readonly consumer?: ConsumerInfo
  readonly kafka?: KafkaGroupStats
  /** One entry for each broker that has settled messages of the group. */
  readonly attempts?: readonly AttemptStats[]
  /** The positions by Raft group id. A position is `undefined` if no leader reported its partition. */
  readonly positions: ReadonlyMap<number, Position | undefined>
}

export interface Snapshot {
  /** In milliseconds since the epoch. */
  readonly at: number
  readonly brokers: ReadonlyMap<number, BrokerReport>
  readonly joiningIds: readonly number[]
  readonly leavingIds: readonly number[]
  readonly maintenance: ReturnType<MetadataState['maintenance']>
  /** By Raft group id. */
  readonly partitions: ReadonlyMap<number, PartitionSnapshot>
  readonly groups: readonly GroupSnapshot[]
  readonly lacksKafkaGroups: boolean
}

/** For this long, a new partition is expected to have no leader or to lack replicas. */
const NEW_PARTITION_MS = 10_000

export function snapshotOf(
  state: MetadataState,
  brokers: ReadonlyMap<number, BrokerReport>,
  at: number,
  { isBrief = false }: StatsRequest = {},
): Snapshot {
  const reports = reportsOf({ brokers })
  const claims = new Map<number, Claim>()
  for (const { id: leader, stats } of reports)
    for (const one of stats.partitions)
      // A deposed leader may not know of its successor yet.
      if (one.end >= (claims.get(one.groupId)?.stats.end ?? 0))
        claims.set(one.groupId, { leader, stats: one })
  const newlyLed = new Set(reports.flatMap(({ stats }) => stats.newlyLed ?? []))
  const partitions = new Map<number, PartitionSnapshot>()
  const positions = new Map<number, Map<number, Position>>()
  for (const info of state.partitions()) {
    const claim = claims.get(info.groupId)
    const partition = partitionOf(info, claim, { brokers, newlyLed, at })
    partitions.set(info.groupId, partition)
    if (partition.led === undefined) continue
    for (const one of claim?.stats.positions ?? [])
      positions.set(
        one.consumerId,
        (positions.get(one.consumerId) ?? new Map<number, Position>()).set(info.groupId, one),
      )
  }
  const own = sluiceGroups(state, brokers, positions, isBrief)
  const kafka = new Map(reports.flatMap(({ stats }) => stats.kafkaGroups.map((one) => [one.group, one])))
  const groupLogs = new Set(reports.flatMap(({ stats }) => stats.groupLogs))
  return {
    at,
    brokers,
    joiningIds: state.brokers().flatMap(({ id, state: its }) => (its === 'joining' ? [id] : [])),
    leavingIds: state.brokers().flatMap((broker) => (isLeaving(broker) ? [broker.id] : [])),
    maintenance: state.maintenance(),
    partitions,
    groups: [...own, ...[...kafka.values()].flatMap((group) => kafkaGroupOf(group, partitions))],
    lacksKafkaGroups: state.partitionsOf(GROUP_LOG).some(({ groupId }) => !groupLogs.has(groupId)),
  }
}

export function reportsOf({
  brokers,
}: Pick<Snapshot, 'brokers'>): readonly { readonly id: number; readonly stats: BrokerStats }[] {
  return [...brokers].flatMap(([id, stats]) => (typeof stats === 'string' ? [] : [{ id, stats }]))
}

/** Counts the groups of both protocols that the brokers left out of their statistics. */
export function omittedGroups(snapshot: Snapshot, activity: 'idle' | 'live'): number {
  const reports = reportsOf(snapshot)
  const own = Math.max(...reports.map(({ stats }) => stats.groupsOmitted?.[activity] ?? 0), 0)
  return reports.reduce((sum, { stats }) => sum + (stats.kafkaGroupsOmitted?.[activity] ?? 0), own)
}

/** Sums a count over a group's partitions. Returns `null` unless all of them were reported. */
export function totalOf(
  { positions }: GroupSnapshot,
  count: Exclude<keyof Position, 'isScanned'>,
): number | null {
  let total = 0
  for (const position of positions.values()) {
    if (position === undefined) return null
    total += position[count] ?? 0
  }
  return total
}

/** Returns a group's lag without the messages that its filter is known to reject. */
export function lagOf(group: GroupSnapshot): number | null {
  const lag = totalOf(group, 'lag')
  return lag === null ? null : lag - totalOf(group, 'skipped')!
}

interface Claim {
  readonly leader: number
  readonly stats: BrokerStats['partitions'][number]
}

function partitionOf(
  info: PartitionInfo,
  claim: Claim | undefined,
  { brokers, newlyLed, at }: Pick<Snapshot, 'brokers' | 'at'> & { readonly newlyLed: ReadonlySet<number> },
): PartitionSnapshot {
  const { replicas } = info
  const down = replicas.filter((id) => brokers.get(id) === 'down')
  const missing = replicas.filter((id) => down.includes(id) || claim?.stats.missing?.includes(id) === true)
  const isNew = down.length === 0 && at - info.createdAt < NEW_PARTITION_MS
  // The leader of an idle partition does not notice that it has lost its quorum.
  if (2 * down.length >= replicas.length) return { info, led: undefined, health: 'leaderless', missing }
  if (claim === undefined) {
    const isUnknown =
      isNew || newlyLed.has(info.groupId) || replicas.some((id) => brokers.get(id) === 'unreported')
    return { info, led: undefined, health: isUnknown ? 'unknown' : 'leaderless', missing }
  }
  const { start, end, abortedFrom } = claim.stats
  const led = { leader: claim.leader, start, end, ...(abortedFrom !== undefined && { abortedFrom }) }
  return { info, led, health: missing.length > 0 && !isNew ? 'under-replicated' : 'healthy', missing }
}

/** @param positions by consumer id and Raft group id */
function sluiceGroups(
  state: MetadataState,
  brokers: Snapshot['brokers'],
  positions: ReadonlyMap<number, ReadonlyMap<number, Position>>,
  isBrief: boolean,
): readonly GroupSnapshot[] {
  const reports = reportsOf({ brokers })
  const hasOmissions = reports.some(({ stats }) => stats.groupsOmitted !== undefined)
  const attempts = new Map<number, readonly AttemptStats[]>()
  for (const one of reports.flatMap(({ stats }) => stats.attempts ?? []))
    attempts.set(one.consumerId, [...(attempts.get(one.consumerId) ?? []), one])
  const groups: GroupSnapshot[] = []
  for (const consumer of state.groupConsumers()) {
    const { id, groupName, topic } = consumer
    const reported = positions.get(id)
    const isOmitted = hasOmissions && reported === undefined
    if (isOmitted && isBrief) continue
    // One unknown position is enough to make a group's totals unknown.
    const partitions = state.partitionsOf(topic).slice(0, isOmitted ? 1 : undefined)
    groups.push({
      key: String(id),
      name: groupName!,
      topic,
      consumer,
      attempts: attempts.get(id) ?? [],
      positions: new Map(partitions.map(({ groupId }) => [groupId, reported?.get(groupId)])),
    })
  }
  return groups
}

export function kafkaGroupOf(
  kafka: KafkaGroupStats,
  partitions: Snapshot['partitions'],
): readonly GroupSnapshot[] {
  const byTopic = new Map<string | undefined, Map<number, Position | undefined>>(
    (kafka.topics.length > 0 ? kafka.topics : [undefined]).map((topic) => [topic, new Map()]),
  )
  for (const [raftGroupId, offset] of kafka.offsets) {
    const partition = partitions.get(raftGroupId)
    if (partition === undefined) continue
    const { info, led } = partition
    const position = led && {
      lag: kafkaLagOf(offset, { logStart: led.start, end: led.abortedFrom ?? led.end }),
      first: Math.max(offset, led.start),
    }
    byTopic.get(info.topic)?.set(raftGroupId, position)
  }
  const name = kafka.group
  return Array.from(byTopic, ([topic, positions]) => ({
    key: `kafka/${topic ?? ''}/${name}`,
    name,
    topic,
    kafka,
    positions,
  }))
}
