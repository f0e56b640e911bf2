import { GROUP_LIMITS, type GroupLimits, type GroupRecord, GroupTable, StoredGroups } from '../src/index.js'
import type { TableEnvironment } from '../src/table-environment.js'

/**
 * A coordinator whose log commits records only when it is told to, and that follows the contract of `GroupTable`. It
 * checks the table's consistency before each rewrite and failover.
 */
export class SimulatedCoordinator {
  now = 0
  table: GroupTable
  /** The committed records, as JSON. */
  #log: string[] = []
  /** The uncommitted records, and the results that wait for the records before them. */
  #queue: (GroupRecord | ((isCommitted: boolean) => void))[] = []
  #idCount = 0
  readonly #environment: Partial<TableEnvironment>

  readonly #limits: GroupLimits

  constructor(limits: Partial<GroupLimits> = {}, environment: Partial<TableEnvironment> = {}) {
    this.#limits = { ...GROUP_LIMITS, ...limits }
    this.#environment = environment
    this.table = this.#load()
  }

  /** Calls `release` when the records that were appended so far are committed, or when leadership is lost. */
  hold(release: (isCommitted: boolean) => void): void {
    this.#queue.push(release)
  }

  commit(count: number): void {
    for (const item of this.#queue.splice(0, count))
      if (typeof item === 'function') item(true)
      else this.#log.push(JSON.stringify(item))
  }

  /** Appends a copy of the state, and trims the log once the copy is committed. */
  rewrite(): void {
    this.table.checkConsistency()
    const superseded = this.#log.length
    const log = this.#log
    const { stored } = this.table
    this.#queue.push(...stored.names().flatMap((name) => stored.recordsOf(name)))
    this.hold((isCommitted) => {
      if (isCommitted && this.#log === log) this.#log = log.slice(superseded)
    })
  }

  /** Replaces the leader. The first `survivorCount` uncommitted items turn out to have been replicated. */
  failOver(survivorCount: number): void {
    this.table.checkConsistency()
    this.table.close()
    for (const [i, item] of this.#queue.splice(0).entries())
      if (typeof item === 'function') item(false)
      else if (i < survivorCount) this.#log.push(JSON.stringify(item))
    this.table = this.#load()
  }

  #load(): GroupTable {
    const stored = new StoredGroups()
    for (const json of this.#log) stored.apply(JSON.parse(json) as GroupRecord, this.now)
    return new GroupTable(stored, {
      limits: this.#limits,
      now: () => this.now,
      date: () => this.now,
      expiryDate: () => this.now,
      connected: new Map(),
      queueIdOf: () => undefined,
      topicIdOf: () => undefined,
      isDeleted: () => false,
      partitionCountOf: () => 0,
      isRevoked: () => false,
      onRemoved: () => undefined,
      uniqueId: () => String(++this.#idCount),
      append: (record) => this.#queue.push(record),
      ...this.#environment,
    })
  }
}
