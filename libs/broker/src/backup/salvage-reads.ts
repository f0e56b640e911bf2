import type { BackupStateCall, Omission, RpcResponse } from '@sluice/contracts'
import { BrokerError, FIRST_OUTCOME_SEQUENCE } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import type { MetadataState, PartitionInfo } from '@sluice/metadata'
import { FINAL_STATES } from '@sluice/partition'
import { isDamage, isMalformed, isRestoring, type Stores } from '@sluice/persistence'
import type { SharedLosses } from '../copying/shared-losses.js'
import { withoutAborted } from '../delivery/reading/aborted-messages.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { DamageRepair } from '../repair/damage-repair.js'
import { firstIntactRun } from '../repair/intact-batches.js'
import { emptyBatchFor } from '../repair/range-repair.js'
import type { StateRepair } from '../repair/state-repair.js'
import type { Vouching } from '../repair/vouching.js'
import { withBytes } from '../replica/logged-batches.js'
import type { HeldBatch } from '../replica/page-cache.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { RescuePendingError, throwIfPending } from '../scheduling/pending-rescue.js'
import {
  type OutcomesCall,
  outcomesOfLeader,
  type OutcomeSource,
  readOutcomePages,
} from './backup-outcomes.js'
import { BackupReads, snapshotOf } from './backup-reads.js'
import { withStoredTickets } from './backup-tickets.js'
import { replayStopped, type StoppedPartition, withLoggedOutcomes } from './stopped-partition.js'

const PAGE_BYTES = 1024 * 1024
/** Unreadable outcomes are located to this fraction of a partition's offsets. */
const OUTCOME_STEPS = 1024
/** A backup reads four partitions at once. */
const REPLAYS_MAX = 8
const IDLE_MS_MAX = 30_000

interface Parts {
  readonly stores: Stores
  readonly reader: Pick<PartitionReader, 'storedBatchesAt'>
  readonly repair: DamageRepair
  readonly states: StateRepair
  readonly vouching: Vouching
  readonly losses: Pick<SharedLosses, 'sourceOfStopped'>
  /** Logs the lost entries of a schedule log again, so that the backup ends with them. */
  readonly rescue: (replica: PartitionReplica) => Promise<boolean>
  readonly completeLog: (replica: PartitionReplica) => Promise<void>
  readonly metadata: () => MetadataState
}

/** @throws BrokerError if this broker has no open replica */
type OpenReplica = () => PartitionReplica

/**
 * Reads a partition for an incomplete backup. It leaves out and names the damaged data that no other replica has, and
 * gives nothing up in the database.
 */
export class SalvageReads {
  readonly #parts: Parts
  readonly #snapshots: BackupReads
  /** By lost range. An unsuccessful rescue is deleted once a request has seen its result. */
  readonly #rescues = new WeakMap<PartitionReplica, Map<string, Promise<boolean>>>()
  readonly #replays = new Map<
    number,
    { readonly replay: Promise<StoppedPartition>; readonly expiry: NodeJS.Timeout }
  >()

  constructor(parts: Parts) {
    this.#parts = parts
    this.#snapshots = new BackupReads(parts.reader)
  }

  async batches(groupId: number, offset: number, open: OpenReplica): Promise<RpcResponse<'SALVAGE_BATCHES'>> {
    const { reader, repair, stores } = this.#parts
    const stopped = await this.#stopped(groupId)
    if (stopped !== undefined) return this.#batchesOfStopped(groupId, stopped, offset)
    const omitted: Omission[] = []
    const { head, bytes } = await new BackupReads({
      storedBatchesAt: (replica, from, bounds, use) =>
        reader.storedBatchesAt(replica, from, bounds, use).catch(async (error: unknown) => {
          const [damaged] = await repair.inspect({ groupId, from, to: from + 1 })
          if (
            damaged === undefined ||
            damaged.state === 'repaired' ||
            damaged.from > from ||
            damaged.to <= from
          )
            return reader.storedBatchesAt(replica, from, bounds, use)
          if (damaged.state !== 'lost' && replica.info.replicas.length > 1) throw error
          omitted.push({ what: 'messages', from, to: damaged.to })
          return use([await emptyBatchFor(stores, { groupId, from, to: damaged.to })])
        }),
    }).batches(open(), offset)
    for (const lost of omitted) await this.#rescue(open(), lost)
    await this.#parts.completeLog(open()).catch((error: unknown) => {
      if (needsRetry(error)) throw error
      omitted.push({ what: 'any schedules and cancellations at skipped offsets' })
    })
    return { head: { ...head, omitted }, bytes }
  }

  state(groupId: number, call: BackupStateCall, open: OpenReplica): Promise<RpcResponse<'BACKUP_STATE'>> {
    const { stores } = this.#parts
    return this.#snapshots.chunk(groupId, call, async () => {
      const stopped = await this.#stopped(groupId)
      const partition =
        stopped === undefined
          ? (await open().confirmedLeader()).replica
          : {
              ...stopped,
              heldKeys: stopped.committed.heldKeys,
              info: this.#infoOf(groupId),
            }
      // The last chunk has the complete list.
      const omitted: Omission[] = (stopped?.damagedTables ?? []).map((table) => ({
        what: `rows of ${table}`,
      }))
      const snapshot = snapshotOf(partition, call, (state) =>
        withStoredTickets(state, partition, {
          pages: async (...range) => {
            const read = () => stores.tickets.pages(...range)
            const pages = await this.#unlessLost(groupId, () =>
              stopped === undefined ? this.#parts.vouching.read(groupId, read) : read(),
            )
            if (pages === undefined) omitted.push({ what: 'rows of job_tickets' })
            return pages ?? []
          },
        }),
      )
      return { ...snapshot, head: { ...snapshot.head, omitted } }
    })
  }

  async outcomes(
    groupId: number,
    call: OutcomesCall,
    open: OpenReplica,
  ): Promise<RpcResponse<'BACKUP_OUTCOMES'>> {
    const stopped = await this.#stopped(groupId)
    const source =
      stopped === undefined ? await outcomesOfLeader(open()) : this.#outcomesOfStopped(groupId, stopped)
    const omitted: Omission[] = []
    const page: OutcomeSource['page'] = async (range) => {
      const { consumerId, from } = range
      const to = Math.min(range.to, from + Math.ceil(call.end / OUTCOME_STEPS))
      for (const tried of [range, { ...range, to }]) {
        const read = await this.#unlessLost(groupId, async () => ({ page: await source.page(tried) }))
        if (read !== undefined) return read.page
      }
      const group = this.#parts.metadata().consumer(consumerId)?.groupName
      omitted.push({
        what: `job outcomes of ${group === undefined ? `consumer ${consumerId}` : `group ${group}`}`,
        from,
        to,
      })
      // Otherwise a failed job without its outcome would look like an ordinary ack.
      return { to, outcomes: [], removedTo: FIRST_OUTCOME_SEQUENCE, knownFrom: to }
    }
    const { head, bytes } = await readOutcomePages({ ...source, page }, call)
    return { head: { ...head, omitted }, bytes }
  }

  /** A broker that cannot write must still be backed up, and the backup names the lost offsets in any case. */
  async #rescue(replica: PartitionReplica, { from, to }: Omission): Promise<void> {
    const range = [from, to].join()
    const rescues = this.#rescues.get(replica) ?? new Map<string, Promise<boolean>>()
    const rescue = rescues.get(range) ?? this.#parts.rescue(replica)
    this.#rescues.set(replica, rescues.set(range, rescue))
    await throwIfPending(rescue, replica.info.name)
    try {
      if (!(await rescue)) rescues.delete(range)
    } catch (error) {
      rescues.delete(range)
      if (needsRetry(error)) throw error
    }
  }

  async #batchesOfStopped(
    groupId: number,
    stopped: StoppedPartition,
    offset: number,
  ): Promise<RpcResponse<'SALVAGE_BATCHES'>> {
    const { logStart: start, nextOffset: end, stableOffset, transactions } = stopped.committed
    const from = Math.max(offset, start)
    const { batches, omitted } =
      from < end ? await this.#pageOfStopped(groupId, stopped, from) : { batches: [], omitted: [] }
    const removedEnd = transactions?.removedEnd ?? 0
    const visible = removedEnd > 0 && from < end ? withoutAborted(batches, stopped) : batches
    return {
      head: {
        start,
        end,
        term: 0,
        compactedIndex: 0,
        omitted,
        ...(removedEnd > 0 && { removedEnd, committedTo: stableOffset }),
      },
      bytes: Buffer.concat(visible.map(({ bytes }) => bytes)),
    }
  }

  async #pageOfStopped(
    groupId: number,
    { batches, log, committed }: StoppedPartition,
    from: number,
  ): Promise<{ readonly batches: readonly HeldBatch[]; readonly omitted: readonly Omission[] }> {
    const { stores } = this.#parts
    const logged = batches.findLast(({ baseOffset, lastOffset }) => baseOffset <= from && from <= lastOffset)
    if (logged !== undefined) return { batches: await withBytes(log, [logged]), omitted: [] }
    const end = batches.reduce(
      (min, { baseOffset }) => (baseOffset > from ? Math.min(min, baseOffset) : min),
      committed.nextOffset,
    )
    let run = await firstIntactRun(stores, { groupId, from, to: end })
    const gapEnd = run[0]?.baseOffset ?? end
    if (gapEnd > from && this.#infoOf(groupId).replicas.length > 1) {
      await this.#parts.repair.inspect({ groupId, from, to: gapEnd })
      run = await firstIntactRun(stores, { groupId, from, to: end })
    }
    const to = run[0]?.baseOffset ?? end
    if (to <= from) return { batches: run, omitted: [] }
    return {
      batches: [await emptyBatchFor(stores, { groupId, from, to })],
      omitted: [{ what: 'messages', from, to }],
    }
  }

  #outcomesOfStopped(groupId: number, stopped: StoppedPartition): OutcomeSource {
    const { cursors } = stopped.committed.consumerSnapshot()
    const readStored = async (range: Parameters<OutcomeSource['page']>[0]) => {
      if (!stopped.keepsStoredOutcomes) return { outcomes: [], to: range.to }
      const stored = await this.#parts.stores.outcomes.read({
        ...range,
        groupId,
        states: FINAL_STATES,
        window: cursors.find(({ consumerId }) => consumerId === range.consumerId)!.outcomeLog!,
        bytesMax: PAGE_BYTES,
      })
      // Without the partition's row, a read finds no outcomes.
      if (stored.appliedIndex === 0 || isRestoring(stored.appliedIndex))
        throw new BrokerError('STATE_DAMAGED', 'the stored job outcomes have no position')
      return stored
    }
    return {
      consumerIds: cursors.flatMap(({ consumerId, outcomeLog }) =>
        (outcomeLog?.next ?? 0) > 0 ? consumerId : [],
      ),
      async page(range) {
        const { outcomes, to } = await readStored(range)
        return {
          to,
          outcomes: withLoggedOutcomes(outcomes, stopped.outcomes, { ...range, to }),
          removedTo: FIRST_OUTCOME_SEQUENCE,
          knownFrom: 0,
        }
      },
    }
  }

  /** Returns `undefined` if the read meets damage that no other replica can repair. */
  async #unlessLost<T>(groupId: number, read: () => Promise<T>): Promise<T | undefined> {
    try {
      return await read()
    } catch (error) {
      if (
        !isDamage(error) &&
        !isMalformed(error) &&
        !(error instanceof BrokerError && error.code === 'STATE_DAMAGED')
      )
        throw error
      if (this.#parts.repair.isIrreplaceable(groupId) || this.#infoOf(groupId).replicas.length === 1)
        return undefined
      throw error
    }
  }

  #stopped(groupId: number): Promise<StoppedPartition> | undefined {
    const { states, losses } = this.#parts
    const source = losses.sourceOfStopped(groupId)
    if (source !== 'this') {
      this.#forget(groupId)
      if (source === undefined) return undefined
      throw new BrokerError('NOT_LEADER', `broker ${source} has the most complete log`, {
        outcome: 'no',
        leaderId: source,
      })
    }
    const replay = this.#replays.get(groupId)?.replay ?? replayStopped(states, this.#infoOf(groupId))
    this.#forget(groupId)
    if (this.#replays.size === REPLAYS_MAX) this.#forget(this.#replays.keys().next().value!)
    this.#replays.set(groupId, {
      replay,
      expiry: systemClock.setTimeout(() => this.#forget(groupId), IDLE_MS_MAX).unref(),
    })
    replay.catch(() => this.#forget(groupId))
    return replay
  }

  #forget(groupId: number): void {
    systemClock.clearTimeout(this.#replays.get(groupId)?.expiry)
    this.#replays.delete(groupId)
  }

  #infoOf(groupId: number): PartitionInfo {
    const info = this.#parts.metadata().partitionByGroup(groupId)
    if (info === undefined)
      throw new BrokerError('TOPIC_NOT_FOUND', 'the topic was deleted', { outcome: 'no' })
    return info
  }
}

function needsRetry(error: unknown): boolean {
  return error instanceof RescuePendingError || (error instanceof BrokerError && error.code === 'NOT_LEADER')
}
