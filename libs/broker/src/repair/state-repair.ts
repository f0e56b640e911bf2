import { lostStateAdvice } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay, invariant } from '@sluice/foundation'
import type { MetadataState, PartitionInfo } from '@sluice/metadata'
import { type PartitionSnapshot, PartitionState } from '@sluice/partition'
import type { AcceptedState, Remains, Stores } from '@sluice/persistence'
import { EntryKind } from '@sluice/raft'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { acceptedStateOf, entriesOf, type Log } from './accepted-state.js'

/** Longer than the time between two flushes. */
const FLUSH_TIMEOUT_MS = 8000

interface StateRepairParts {
  readonly stores: Pick<Stores, 'rewrites' | 'partitions' | 'outcomes' | 'batches'>
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly metadata: () => MetadataState
  readonly logOf: (groupId: number) => Log | undefined
  readonly groupIds: () => readonly number[]
  /** Replaces damaged parts with other replicas'. */
  readonly complete?: (info: PartitionInfo, remains: Remains, log: Log) => Promise<Remains>
  /** Quarantines a partition's state before it is overwritten. */
  readonly keepDamaged?: (groupId: number) => Promise<void>
  readonly signal: AbortSignal
}

/** Repairs a partition's damaged state without another replica, or gives it up when an operator confirms that. */
export class StateRepair {
  /** The partitions whose last load failed because of damage. */
  readonly unloadable = new Set<number>()
  readonly #parts: StateRepairParts

  constructor(parts: StateRepairParts) {
    this.#parts = parts
  }

  /** See `LocalStates`. */
  has(groupId: number): boolean {
    const log = this.#parts.logOf(groupId)
    return this.#parts.replicas.has(groupId) || (log?.compactedIndex === 0 && log.lastIndex > 0)
  }

  flushedIndex(groupId: number): number | undefined {
    return this.#parts.replicas.get(groupId)?.flushedIndex
  }

  compactedIndex(groupId: number): number {
    return this.#parts.logOf(groupId)?.compactedIndex ?? 0
  }

  /** Returns true if the stored state of a partition's only replica is older than its Raft log. */
  isOutdated(groupId: number, appliedIndex: number): boolean {
    return (
      appliedIndex < this.compactedIndex(groupId) &&
      this.#parts.metadata().partitionByGroup(groupId)?.replicas.length === 1
    )
  }

  async rewrite(groupId: number): Promise<boolean> {
    const { replicas, stores } = this.#parts
    const replica = replicas.get(groupId)
    if (replica !== undefined)
      await stores.rewrites.reposition(groupId, {
        appliedIndex: replica.flushedIndex,
        nextOffset: replica.flushedOffset,
      })
    const info = replica?.info ?? this.#parts.metadata().partitionByGroup(groupId)
    const state = await (replica === undefined ? this.#replay(groupId) : this.#flushedState(replica))
    return (
      state !== undefined &&
      stores.rewrites.repair(groupId, state, info && { topic: info.topic, number: info.number })
    )
  }

  /** Returns what accepting the loss would store, and changes nothing. @throws BrokerError STATE_DAMAGED */
  async remainsOf(
    info: PartitionInfo,
    log = this.logOfDamaged(info),
  ): Promise<AcceptedState & { readonly damagedTables: readonly string[]; readonly isIntact: boolean }> {
    const { groupId, topic, number } = info
    const metadata = this.#parts.metadata()
    const own = await this.#parts.stores.rewrites.remains(groupId, log.compactedIndex)
    const remains = (await this.#parts.complete?.(info, own, log)) ?? own
    const hasErased = (info.erased ?? info.erasedRuns) !== undefined
    const consumers = new Map(
      Array.from(metadata.consumersOf(topic), (id) => [id, metadata.consumer(id)?.leases !== undefined]),
    )
    return {
      groupId,
      topic,
      number,
      isIntact: own.damagedTables.length === 0,
      damagedTables: remains.damagedTables,
      ...(await acceptedStateOf(remains, log, {
        stores: this.#parts.stores,
        groupId,
        consumers,
        hasErased,
      })),
    }
  }

  /**
   * Returns the tables that had lost rows.
   * @param check receives those tables first, and throws to keep the damaged state
   * @throws BrokerError STATE_DAMAGED
   */
  async acceptLoss(
    info: PartitionInfo,
    whileClosed: <T>(run: () => Promise<T>) => Promise<T>,
    check?: (lost: readonly string[]) => void,
  ): Promise<readonly string[]> {
    const { stores, groupIds } = this.#parts
    const { groupId } = info
    const log = this.logOfDamaged(info)
    await stores.rewrites.dropUnreadable(groupId, groupIds())
    if (this.has(groupId)) await this.rewrite(groupId)
    return whileClosed(async () => {
      const accepted = await this.remainsOf(info, log)
      check?.(accepted.damagedTables)
      invariant(!this.#parts.replicas.has(groupId), 'a replica is closed while its loss is accepted')
      if (!accepted.isIntact) {
        await this.#parts.keepDamaged?.(groupId)
        await stores.rewrites.accept(accepted)
      }
      this.unloadable.delete(groupId)
      return accepted.damagedTables
    })
  }

  /** @throws BrokerError STATE_DAMAGED */
  logOfDamaged({ groupId, name }: PartitionInfo): Log {
    const log = this.#parts.logOf(groupId)
    if (log !== undefined && log.lastIndex > 0) return log
    throw new BrokerError(
      'STATE_DAMAGED',
      `Cannot give up the state of ${name}, because its log is lost too. Restore a backup.`,
      { outcome: 'no' },
    )
  }

  async #flushedState(replica: PartitionReplica): Promise<PartitionSnapshot | undefined> {
    const ended = new AbortController()
    const timeout = delay(FLUSH_TIMEOUT_MS, AbortSignal.any([ended.signal, this.#parts.signal])).catch(
      () => undefined,
    )
    return Promise.race([replica.flushedState(), timeout.then(() => undefined)]).finally(() => ended.abort())
  }

  async #replay(groupId: number): Promise<PartitionSnapshot | undefined> {
    const log = this.#parts.logOf(groupId)
    const index = (await this.#parts.stores.partitions.appliedIndexes()).get(groupId)
    if (log?.compactedIndex !== 0 || index === undefined || index > log.lastIndex) return undefined
    const state = new PartitionState()
    for await (const entry of entriesOf(log, index)) {
      if (entry.kind === EntryKind.COMMAND) state.apply(entry.index, entry.term, entry.data)
      else state.skip(entry.index, entry.term)
      // Frees the batches, which are stored already.
      state.drain({ groupId, topic: '', number: 0 })
    }
    return state.snapshot((name) => name !== 'storedTickets')
  }
}

export function stateDamaged(info: PartitionInfo): BrokerError {
  return new BrokerError(
    'STATE_DAMAGED',
    `The stored state of ${info.name} is damaged${info.replicas.length === 1 ? ', and it has no other replica' : ' on every replica'}. ${lostStateAdvice(info.topic)}`,
    { component: 'broker', outcome: 'no' },
  )
}
