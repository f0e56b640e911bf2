import {
  type BrokerStats,
  type KafkaGroupStats,
  kafkaLagOf,
  lagRangeOf,
  type LimitUsage,
} from '@sluice/contracts'
import type { GroupId } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import { GROUP_LIMITS, type GroupTable } from '@sluice/kafka-groups'
import type { GroupParts } from './group-parts.js'
import { GroupViews, viewsUpTo } from './group-views.js'

type Parts = Pick<GroupParts, 'coordinators' | 'topics' | 'replicas' | 'client' | 'source'>

/** How long a metrics scrape waits for a partition's leader. */
const SCRAPE_TIME = { timeoutMs: 1000 }
/** The bounds of one coordinator's report on groups that are not in use. */
const UNUSED_MAX = 100
const UNUSED_BYTES_MAX = 128 * 1024
/** The maximum size of a broker's report on groups that are in use. */
const IN_USE_BYTES_MAX = 4 * 1024 * 1024

interface Selection {
  readonly raftGroupId: number
  readonly inUse: readonly KafkaGroupStats[]
  readonly unused: readonly KafkaGroupStats[]
  readonly omitted: NonNullable<BrokerStats['kafkaGroupsOmitted']>
}

interface Lag {
  readonly group: string
  readonly topic: string
  readonly lag: number
}

/**
 * Reports this broker's Kafka groups to the statistics and the metrics. Both poll, so the reports cover only the groups in
 * use and the most recently used of the others.
 */
export class GroupReports {
  readonly #parts: Parts
  readonly #views: GroupViews

  constructor(parts: Parts) {
    this.#parts = parts
    this.#views = new GroupViews(parts.topics)
  }

  /** Reports all loaded partitions of the group log, without waking an idle one to confirm its leader. */
  async stats(): Promise<Pick<BrokerStats, 'kafkaGroups' | 'groupLogs' | 'kafkaGroupsOmitted'>> {
    const selections = await this.#selections({ confirmsLeader: false })
    const idle = selections.reduce((sum, { omitted }) => sum + omitted.idle, 0)
    const live = selections.reduce((sum, { omitted }) => sum + omitted.live, 0)
    return {
      kafkaGroups: selections.flatMap(({ inUse, unused }) => [...inUse, ...unused]),
      groupLogs: selections.map(({ raftGroupId }) => raftGroupId),
      ...(idle + live > 0 && { kafkaGroupsOmitted: { idle, live } }),
    }
  }

  /**
   * Returns each group's lag in each topic: first the groups in use, by lag, and then the others, most recently used
   * first. It leaves out whatever cannot be read at the moment.
   */
  async lags(): Promise<readonly Lag[]> {
    const selections = await this.#selections({ confirmsLeader: true })
    const inUse = selections.flatMap((one) => one.inUse)
    const unused = selections.flatMap((one) => one.unused).sort((a, b) => a.idleMs! - b.idleMs!)
    const ranges = await this.#ranges(
      [...inUse, ...unused].flatMap(({ offsets }) => offsets.map(([raftGroupId]) => raftGroupId)),
    )
    const lagsOf = ({ group, offsets }: KafkaGroupStats): Lag[] => {
      const lags = new Map<string, number>()
      for (const [raftGroupId, offset] of offsets) {
        const range = ranges.get(raftGroupId)
        const topic = this.#parts.source.state.partitionByGroup(raftGroupId)?.topic
        if (range !== undefined && topic !== undefined)
          lags.set(topic, (lags.get(topic) ?? 0) + kafkaLagOf(offset, range))
      }
      return Array.from(lags, ([topic, lag]) => ({ group, topic, lag }))
    }
    return [...inUse.flatMap(lagsOf).sort((a, b) => b.lag - a.lag), ...unused.flatMap(lagsOf)]
  }

  limits(): LimitUsage[] {
    const highest = new Map<string, LimitUsage>()
    const note = (name: string, used: number, max: number, subject: string): void => {
      if (used > (highest.get(name)?.used ?? -1)) highest.set(name, { name, used, max, subject })
    }
    for (const [{ name }, { table }] of this.#parts.coordinators.loaded) {
      const load = table.shares.peakLoad
      note('kafka_groups_per_coordinator', load.groupCount, GROUP_LIMITS.groupsMax, name)
      note('kafka_group_bytes_per_coordinator', load.sizeBytes, GROUP_LIMITS.stateBytesMax, name)
      for (const [group, { memberCount, sizeBytes }] of table.active) {
        note('kafka_members_per_group', memberCount, GROUP_LIMITS.membersMax, group)
        note('kafka_member_bytes_per_group', sizeBytes, GROUP_LIMITS.groupBytesMax, group)
      }
    }
    return [...highest.values()]
  }

  async #selections({ confirmsLeader }: { readonly confirmsLeader: boolean }): Promise<Selection[]> {
    const { coordinators } = this.#parts
    const logs = coordinators.ledPartitions
    const results = await Promise.allSettled(
      logs.map(async ({ groupId: raftGroupId }) => {
        const coordinator = await coordinators.ofPartition(raftGroupId)
        const select = async (table: GroupTable): Promise<Selection> => ({
          raftGroupId,
          ...(await new Task('report of Kafka groups').run(
            this.#select(table, IN_USE_BYTES_MAX / logs.length),
          )),
        })
        return confirmsLeader ? coordinator.read(select) : select(coordinator.table)
      }),
    )
    return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
  }

  *#select(table: GroupTable, inUseBytesMax: number): Generator<number, Omit<Selection, 'raftGroupId'>> {
    const names = table.recent(UNUSED_MAX)
    const unlistedCount = table.groupCount - names.inUse.length - names.unused.length
    const statsOf = (group: string): KafkaGroupStats => this.#views.stats(table, group)
    const inUse = yield* viewsUpTo(inUseBytesMax, table, names.inUse, statsOf)
    const unused = yield* viewsUpTo(UNUSED_BYTES_MAX, table, names.unused, statsOf)
    const omitted = { live: inUse.leftCount, idle: unlistedCount + unused.leftCount }
    return { inUse: inUse.views, unused: unused.views, omitted }
  }

  /** Returns the partitions' offset ranges by Raft group id. A local replica that follows a leader is current enough. */
  async #ranges(
    raftGroupIds: readonly number[],
  ): Promise<ReadonlyMap<number, { readonly logStart: number; readonly end: number }>> {
    const { replicas, client } = this.#parts
    const ranges = new Map<number, { readonly logStart: number; readonly end: number }>()
    await Promise.allSettled(
      Array.from(new Set(raftGroupIds), async (raftGroupId) => {
        const replica = replicas.get(raftGroupId)
        // The leader knows how many of the last messages are aborted.
        const isCurrent =
          replica !== undefined &&
          replica.group.state.leader !== 0 &&
          replica.committed.transactions?.hasAborted(replica.nextOffset - 1, replica.nextOffset) !== true
        ranges.set(
          raftGroupId,
          isCurrent
            ? { logStart: replica.logStart, end: replica.nextOffset }
            : lagRangeOf(await client.position(raftGroupId as GroupId, 0, SCRAPE_TIME)),
        )
      }),
    )
    return ranges
  }
}
