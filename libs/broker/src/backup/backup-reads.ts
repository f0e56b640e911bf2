import type { BackupBatchesHead, BackupChunk, BackupStateCall, BackupStateHead } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { endedWithin, randomId, systemClock } from '@sluice/foundation'
import type { PartitionSnapshot } from '@sluice/partition'
import { encodePartitionState } from '../copying/partition-snapshot.js'
import { withoutAborted } from '../delivery/reading/aborted-messages.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { PartitionReplica } from '../replica/partition-replica.js'

const PAGE = { bytesMax: 1024 * 1024, messagesMax: Number.MAX_SAFE_INTEGER }
const CHUNK_BYTES = 4 * 1024 * 1024
/** Maximum number of snapshots that wait in memory for the request for their next chunk. */
const OPEN_SNAPSHOTS_MAX = 4
const IDLE_MS_MAX = 30_000
/** How long a request waits for a snapshot to be encoded. It is well below the timeout of a manager's attempt. */
const ENCODING_WAIT_MS = 1000

/** Adds what only the database has to a snapshot of the producers' state. */
type Complete = (state: PartitionSnapshot) => Promise<PartitionSnapshot>

interface Snapshot {
  readonly groupId: number
  readonly head: Omit<BackupStateHead, 'sizeBytes'>
  readonly encoded: Promise<Uint8Array>
}

/** Reads the partitions that this broker leads for an online backup. Every read confirms the leadership first. */
export class BackupReads {
  readonly #reader: Pick<PartitionReader, 'storedBatchesAt'>
  readonly #chunkBytes: number
  readonly #encodingWaitMs: number
  readonly #open = new Map<string, Snapshot & { readonly expiry: NodeJS.Timeout }>()

  constructor(
    reader: Pick<PartitionReader, 'storedBatchesAt'>,
    chunkBytes = CHUNK_BYTES,
    encodingWaitMs = ENCODING_WAIT_MS,
  ) {
    this.#reader = reader
    this.#chunkBytes = chunkBytes
    this.#encodingWaitMs = encodingWaitMs
  }

  /**
   * Returns a page of committed record batches, from `offset` or from the partition's start if that is later.
   * @throws BrokerError NOT_LEADER
   */
  async batches(replica: PartitionReplica, offset: number): Promise<BackupChunk<BackupBatchesHead>> {
    const leader = await replica.confirmedLeader()
    for (;;) {
      const { logStart: start, nextOffset: end, stableOffset, term } = replica
      const from = Math.max(offset, start)
      const removedEnd = replica.committed.transactions?.removedEnd ?? 0
      // Aborted batches are omitted, because a backup reads their ranges later, when those may have been removed.
      const batches =
        from < end
          ? await this.#reader.storedBatchesAt(replica, from, PAGE, (stored) =>
              withoutAborted(stored, replica),
            )
          : []
      leader.checkCurrent()
      if (batches === undefined) continue
      return {
        head: {
          start,
          end,
          term,
          compactedIndex: replica.compactedIndex,
          committedTo: stableOffset,
          ...(removedEnd > 0 && { removedEnd }),
        },
        bytes: Buffer.concat(batches.map(({ bytes }) => bytes)),
      }
    }
  }

  /**
   * Returns the next chunk of a snapshot of the partition's state. While a large state is being encoded, the chunk is
   * empty and the size is 1, which makes clients of every version request the next chunk.
   * @throws BrokerError NOT_LEADER, OVERLOADED, UNSUPPORTED_VERSION
   */
  state(
    replica: PartitionReplica,
    call: BackupStateCall,
    complete: Complete = (state) => Promise.resolve(state),
  ): Promise<BackupChunk<BackupStateHead>> {
    return this.chunk(replica.info.groupId, call, async () => {
      await replica.confirmedLeader()
      return snapshotOf(replica, call, complete)
    })
  }

  /** @param begin takes a new snapshot, if the request continues none */
  async chunk(
    groupId: number,
    call: BackupStateCall,
    begin: () => Promise<Snapshot>,
  ): Promise<BackupChunk<BackupStateHead>> {
    const known = this.#take(call.snapshot ?? '', groupId)
    const snapshot = known ?? (await begin())
    const from = known === undefined ? 0 : call.position
    const to = from + this.#chunkBytes
    await endedWithin([snapshot.encoded], this.#encodingWaitMs)
    const bytes = await Promise.race([snapshot.encoded, Promise.resolve(undefined)])
    if (bytes === undefined || to < bytes.length) this.#keep(snapshot)
    return {
      head: { ...snapshot.head, sizeBytes: bytes?.length ?? 1 },
      bytes: bytes?.subarray(from, to) ?? new Uint8Array(0),
    }
  }

  #take(id: string, groupId: number): Snapshot | undefined {
    const snapshot = this.#open.get(id)
    if (snapshot?.groupId !== groupId) return undefined
    systemClock.clearTimeout(snapshot.expiry)
    this.#open.delete(id)
    return snapshot
  }

  #keep(snapshot: Snapshot): void {
    if (this.#open.size === OPEN_SNAPSHOTS_MAX)
      throw new BrokerError(
        'OVERLOADED',
        `this broker is already sending ${OPEN_SNAPSHOTS_MAX} large partition states to backups; retry later`,
        { component: 'broker', outcome: 'no' },
      )
    const id = snapshot.head.snapshot
    this.#open.set(id, {
      ...snapshot,
      expiry: systemClock.setTimeout(() => this.#open.delete(id), IDLE_MS_MAX).unref(),
    })
  }
}

export function snapshotOf(
  replica: Pick<PartitionReplica, 'info' | 'committed'>,
  { part, readsOutcomes }: BackupStateCall,
  complete: Complete,
): Snapshot {
  const state =
    part === 'consumers' ? replica.committed.consumerSnapshot() : replica.committed.producerSnapshot()
  const hasOutcomes = state.cursors.some(({ outcomeLog }) => (outcomeLog?.next ?? 0) > 0)
  if (hasOutcomes && readsOutcomes !== true)
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `this backup would lack the job results and failures of ${replica.info.name}: run it with a current sluice command`,
      { component: 'broker', outcome: 'no' },
    )
  const removedEnd = state.transactions?.removedEnd
  if (removedEnd !== undefined && readsOutcomes !== true)
    throw new BrokerError(
      'UNSUPPORTED_VERSION',
      `this backup could restore aborted messages of ${replica.info.name} as committed: run it with a current sluice command`,
      { component: 'broker', outcome: 'no' },
    )
  const head = {
    snapshot: randomId(8),
    start: state.logStart,
    end: state.nextOffset,
    droppedEnd: state.transactions?.droppedEnd,
    removedEnd,
    ...(hasOutcomes && { hasOutcomes }),
    hasTransactions: replica.committed.transactions !== undefined,
  }
  const encoded =
    part === 'consumers' ? encodePartitionState(state) : complete(state).then(encodePartitionState)
  return { groupId: replica.info.groupId, head, encoded }
}
