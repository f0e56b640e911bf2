import type { Task } from '@sluice/foundation'
import type { GroupTable } from '@sluice/kafka-groups'
import type { Coordinator } from './coordinator.js'
import type { Coordinators } from './coordinators.js'
import { groupErrorOf } from './group-errors.js'

type Visitor<Result> = (table: GroupTable, group: string) => Result
type GroupResult<Result> = (Result | { readonly errorCode: number }) & { readonly groupId: string }

/** Runs a request that covers many groups as a task, with one wait for the log per coordinator. */
export class GroupBatch {
  readonly #coordinators: Coordinators
  readonly #task: Task

  constructor(coordinators: Coordinators, task: Task) {
    this.#task = task
    this.#coordinators = coordinators
  }

  /** Returns an outcome for each distinct group, in the request's order. A coordinator's failure applies to all its groups. */
  async run<Result>(
    mode: 'read' | 'change',
    names: readonly string[],
    visitor: Visitor<Result>,
  ): Promise<GroupResult<Result>[]> {
    const distinct = [...new Set(names)]
    const byLog = new Map<number | undefined, string[]>()
    for (const name of distinct) {
      if (this.#task.isDue()) await this.#task.yield()
      const raftGroupId = this.#coordinators.partitionOf(name)?.groupId
      if (!byLog.has(raftGroupId)) byLog.set(raftGroupId, [])
      byLog.get(raftGroupId)!.push(name)
    }
    const outcomes = new Map<string, GroupResult<Result>>()
    await Promise.all(
      Array.from(byLog, async ([raftGroupId, groups]) => {
        try {
          const coordinator = await this.#coordinators.ofPartition(raftGroupId)
          await coordinator[mode](() =>
            this.visit(coordinator, groups, (table, groupId) =>
              outcomes.set(groupId, { groupId, ...visitor(table, groupId) }),
            ),
          )
        } catch (error) {
          const errorCode = groupErrorOf(error)
          for (const groupId of groups) outcomes.set(groupId, { groupId, errorCode })
        }
      }),
    )
    return distinct.map((name) => outcomes.get(name)!)
  }

  /** Call it inside the coordinator's `read` or `change`. @throws KafkaError NOT_COORDINATOR */
  async visit(coordinator: Coordinator, groups: Iterable<string>, visitor: Visitor<unknown>): Promise<void> {
    for (const group of groups) {
      if (this.#task.isDue(1 + coordinator.table.shares.sizeBytesOf(group) / 1024)) await this.#task.yield()
      visitor(coordinator.table, group)
    }
  }
}
