import { BrokerError } from '@sluice/domain'
import { Task, type WorkKind } from '@sluice/foundation'
import { activeTermsOf } from '@sluice/metadata'
import type { Labels, Metrics } from '@sluice/service'
import type { PartitionLeader, PartitionReplica } from '../../replica/partition-replica.js'
import type { FilteredBacklog, SkippedAhead } from './filtered-backlog.js'
import { matchHeldKeys } from './held-messages.js'
import { PartitionFilter } from './partition-filter.js'
import type { PartitionReader } from '../reading/partition-reader.js'
import type { FenceMetadata } from '../groups/takeover-fence.js'

/**
 * How many of a broker's cursors may skip a backlog of filtered messages at once. It separately limits the partitions
 * that read messages in the background. Both read from the database, which consumers need too.
 */
const CATCHING_UP_MAX = 4
const FILTERS: WorkKind = { name: 'filters', percent: 25, pauseMsMax: 1000 }

interface Asker {
  readonly consumerId: number
  readonly isFiltered?: boolean | undefined
}

/** The filters of the consumers whose partitions a broker leads. Their state ends with the Raft term. */
export class ConsumerFilters {
  readonly #reader: PartitionReader
  readonly #metadata: FenceMetadata
  readonly #byTerm = new WeakMap<PartitionLeader, Map<number, PartitionFilter>>()
  readonly #catchingUp = new Set<PartitionFilter>()
  /** The partitions that are reading messages in the background, for held keys or for statistics. */
  readonly #reading = new Set<PartitionLeader>()
  /** The number of messages that each consumer's filter has skipped, by consumer id. */
  readonly #skippedCounts = new Map<number, number>()
  #hasWork = false

  constructor(reader: PartitionReader, metadata: FenceMetadata) {
    this.#reader = reader
    this.#metadata = metadata
  }

  /**
   * Returns a consumer's filter in a partition, or `undefined` if it has none, or if this broker's metadata lacks the
   * consumer.
   */
  of(leader: PartitionLeader, consumerId: number): PartitionFilter | undefined {
    const json = this.#metadata.state.consumer(consumerId)?.leases?.filter
    if (json === undefined) return undefined
    let filters = this.#byTerm.get(leader)
    if (filters === undefined) this.#byTerm.set(leader, (filters = new Map<number, PartitionFilter>()))
    let filter = filters.get(consumerId)
    if (filter === undefined)
      filters.set(consumerId, (filter = new PartitionFilter(leader, this.#reader, consumerId, json)))
    return filter
  }

  /** True if the request's consumer has a filter that this broker's metadata lacks. */
  isMissing({ consumerId, isFiltered }: Asker): boolean {
    return isFiltered === true && this.#metadata.state.consumer(consumerId) === undefined
  }

  /**
   * Like `of`, for a request that must not continue without the filter.
   * @throws BrokerError CONSUMER_NOT_FOUND; MANAGER_UNAVAILABLE until this broker has the consumer's filter
   */
  required(leader: PartitionLeader, asker: Asker): PartitionFilter | undefined {
    if (asker.isFiltered === true) this.#checkKnown(asker.consumerId)
    return this.of(leader, asker.consumerId)
  }

  wasDeleted(consumerId: number): boolean {
    return this.#metadata.state.wasDeregistered(consumerId)
  }

  /**
   * Refreshes this broker's metadata if it lacks the request's filter. Returns `undefined` if there is nothing to wait
   * for.
   */
  refresh(asker: Asker): Promise<void> | undefined {
    const isStale = this.isMissing(asker) && !this.wasDeleted(asker.consumerId)
    return isStale ? this.#metadata.refresh() : undefined
  }

  /** True if the last round of `maintain` found no cursor to move. */
  get isIdle(): boolean {
    return !this.#hasWork
  }

  /**
   * Moves the cursors past the messages that their filters reject, even without a worker. It also starts matching held
   * dedup keys against the filters, and frees the state of deleted consumers.
   */
  async maintain(leaders: readonly PartitionLeader[], signal: AbortSignal): Promise<void> {
    this.#hasWork = false
    for (const leader of leaders) {
      this.#collect(leader)
      this.#matchHeldKeys(leader, signal)
    }
    for (const id of this.#skippedCounts.keys())
      if (this.#metadata.state.consumer(id) === undefined) this.#skippedCounts.delete(id)
    const task = new Task(FILTERS, { signal })
    for (const leader of leaders)
      for (const id of this.#metadata.state.filteredConsumersOf(leader.replica.info.topic)) {
        if (task.isDue()) await task.pause()
        if (!leader.isCurrent) break
        this.#advance(leader, id)
      }
  }

  /**
   * Continues the scan of a consumer's backlog as far as one read from memory allows, because statistics must not wait
   * for storage. It loads missing messages in the background for a later call.
   */
  scanAhead(replica: PartitionReplica, consumerId: number): void {
    const missing = this.#backlogOf(replica, consumerId)?.step()
    if (missing !== undefined) this.#startReading(replica.leader(), () => this.#reader.load(replica, missing))
  }

  /** Counts the offsets after a consumer's cursor that its filter skips, as far as they have been scanned. */
  skippedAhead(replica: PartitionReplica, consumerId: number): SkippedAhead | undefined {
    return this.#backlogOf(replica, consumerId)?.skipped()
  }

  describe(metrics: Metrics): void {
    metrics.counter(
      'sluice_filtered_messages_total',
      "Messages that a group's filter has skipped, in partitions led by this broker",
      () =>
        [...this.#skippedCounts].flatMap(([id, count]): [Labels, number][] => {
          const { topic, groupName: group } = this.#metadata.state.consumer(id) ?? {}
          return topic === undefined || group === undefined ? [] : [[{ topic, group }, count]]
        }),
    )
  }

  #backlogOf(replica: PartitionReplica, consumerId: number): FilteredBacklog | undefined {
    return replica.isLeading ? this.of(replica.leader(), consumerId)?.backlog : undefined
  }

  #matchHeldKeys(leader: PartitionLeader, signal: AbortSignal): void {
    if (leader.replica.heldKeys.size === 0 || !leader.holds.hasUnread) return
    this.#startReading(leader, () => matchHeldKeys(leader, this.#reader, signal))
  }

  /**
   * Starts a read in the background, unless the partition has one or too many are running. The callers repeat a read that
   * has failed or has not started.
   */
  #startReading(leader: PartitionLeader, read: () => Promise<void>): void {
    if (this.#reading.has(leader) || this.#reading.size >= CATCHING_UP_MAX) return
    this.#reading.add(leader)
    void read()
      .catch(() => undefined)
      .finally(() => this.#reading.delete(leader))
  }

  #collect(leader: PartitionLeader): void {
    for (const [id, count] of leader.takeFilteredCounts())
      this.#skippedCounts.set(id, (this.#skippedCounts.get(id) ?? 0) + count)
    const filters = this.#byTerm.get(leader)
    for (const id of filters?.keys() ?? [])
      if (this.#metadata.state.consumer(id) === undefined) filters!.delete(id)
  }

  /** Moves an active consumer's cursor towards its next match. After a failure, the next round of `maintain` retries. */
  #advance(leader: PartitionLeader, consumerId: number): void {
    const isActive = (): boolean => {
      const consumer = this.#metadata.state.consumer(consumerId)
      return activeTermsOf(consumer) !== undefined && consumer!.isPaused !== true
    }
    const filter = isActive() ? this.of(leader, consumerId) : undefined
    if (filter?.mayAdvance() !== true) return
    this.#hasWork = true
    if (this.#catchingUp.has(filter)) return
    filter.advance()?.catch(() => undefined)
    if (!filter.mayAdvance() || this.#catchingUp.size >= CATCHING_UP_MAX) return
    this.#catchingUp.add(filter)
    void filter
      .catchUp(isActive)
      .catch(() => undefined)
      .finally(() => this.#catchingUp.delete(filter))
  }

  #checkKnown(consumerId: number): void {
    const { state } = this.#metadata
    if (state.consumer(consumerId) !== undefined) return
    if (state.wasDeregistered(consumerId))
      throw new BrokerError('CONSUMER_NOT_FOUND', `consumer ${consumerId} was deregistered`, {
        field: 'consumer_id',
        outcome: 'no',
      })
    throw new BrokerError(
      'MANAGER_UNAVAILABLE',
      `The partition's leader does not have the settings of consumer ${consumerId} yet. Retry the request.`,
      { component: 'read-manager', outcome: 'no' },
    )
  }
}
