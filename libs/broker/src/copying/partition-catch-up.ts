import { BrokerError } from '@sluice/domain'
import { delay, type RateSpacer } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { PartitionSnapshot, StoredBatch } from '@sluice/partition'
import {
  type BatchRange,
  isDamage,
  isRestoring,
  type RestoredOutcomes,
  type Stores,
} from '@sluice/persistence'
import type { SnapshotMeta, SnapshotSource } from '@sluice/raft'
import type { Logger } from 'pino'
import { stageOutcomes } from './outcome-catch-up.js'
import { readSnapshotState } from './partition-snapshot.js'
import type { RangeCalls } from './range-calls.js'

/** Maximum number of 1 MiB chunks in flight, across all partitions. */
const CHUNKS_IN_FLIGHT_MAX = 2
/** How often each source is asked before this broker waits for a newer snapshot. */
const ROUNDS_MAX = 3
const RETRY_MS = 500

/** A partition snapshot whose batches and outcomes are all in this broker's database, ready to be restored. */
export class PreparedSnapshot implements SnapshotSource {
  readonly state: PartitionSnapshot
  /** The local batches before this offset match the snapshot and are kept. If `undefined`, none is kept. */
  readonly keepTo: number | undefined
  /** The batches in the staging table. */
  readonly copied: BatchRange
  readonly outcomes: RestoredOutcomes
  readonly #source: SnapshotSource

  constructor(
    source: SnapshotSource,
    parts: {
      readonly state: PartitionSnapshot
      readonly keepTo: number | undefined
      readonly copied: BatchRange
      readonly outcomes: RestoredOutcomes
    },
  ) {
    this.#source = source
    this.state = parts.state
    this.keepTo = parts.keepTo
    this.copied = parts.copied
    this.outcomes = parts.outcomes
  }

  get meta(): SnapshotMeta {
    return this.#source.meta
  }

  get sizeBytes(): number {
    return this.#source.sizeBytes
  }

  read(offset: number, lengthMax: number): Promise<Uint8Array> {
    return this.#source.read(offset, lengthMax)
  }

  close(): Promise<void> {
    return this.#source.close()
  }
}

interface Fetching {
  /** The partition's other replicas, starting with the one that created the snapshot. */
  readonly brokers: readonly number[]
  readonly signal: AbortSignal
  /** True if the replica has never had a message, so that there is nothing to compare. */
  readonly isEmpty?: boolean
}

/** Totals since the broker started. */
export interface CatchUpCounters {
  readonly batches: number
  readonly bytes: number
  /** Messages that this broker already had. */
  readonly kept: number
}

/**
 * Fetches a partition's missing record batches from other brokers, in chunks. Batches that are already stored, or that
 * an earlier attempt copied, are compared by digest and not transferred again. The chunks are kept in a staging table
 * until all have arrived.
 */
export class PartitionCatchUp {
  readonly #copied: Stores['copied']
  readonly #outcomes: Stores['outcomes']
  readonly #ranges: RangeCalls
  readonly #rate: RateSpacer
  readonly #logger: Logger
  #batches = 0
  #bytes = 0
  #kept = 0
  #chunksInFlight = 0
  readonly #waiting: (() => void)[] = []

  constructor(parts: {
    readonly stores: Stores
    readonly ranges: RangeCalls
    readonly rate: RateSpacer
    readonly logger: Logger
  }) {
    this.#copied = parts.stores.copied
    this.#outcomes = parts.stores.outcomes
    this.#ranges = parts.ranges
    this.#rate = parts.rate
    this.#logger = parts.logger
  }

  /** Deletes staged outcomes, and the staged batches that have also been replicated and stored. Call it before the first `prepare`. */
  async open(): Promise<void> {
    // Damage must not fail the start, because only a running broker can repair it.
    await Promise.all([this.#copied.removeStored(), this.#outcomes.unstage()]).catch((error: unknown) => {
      if (!isDamage(error)) throw error
    })
  }

  get counters(): CatchUpCounters {
    return { batches: this.#batches, bytes: this.#bytes, kept: this.#kept }
  }

  /**
   * Fetches the batches that this broker needs in order to restore a snapshot.
   * @throws BrokerError, RpcError if none of them can supply the missing batches
   */
  async prepare(
    { groupId, name }: PartitionInfo,
    source: SnapshotSource,
    { brokers, signal, isEmpty = false }: Fetching,
  ): Promise<PreparedSnapshot> {
    const state = await readSnapshotState(source)
    let failure: unknown = new BrokerError('BROKER_UNREACHABLE', `${name} has no other replica`)
    for (let round = 0; round < ROUNDS_MAX; round++) {
      for (const broker of brokers)
        try {
          await this.#checkSource(broker, groupId, state)
          const { keepTo, from } = await this.#gather(broker, groupId, state, { signal, isEmpty })
          // The source may have lost its database in the meantime, and restored an older snapshot.
          await this.#checkSource(broker, groupId, state)
          const copied = { groupId, from, to: state.nextOffset }
          const parts = { store: this.#outcomes, calls: this.#ranges.outcomes, rate: this.#rate }
          const outcomes = await stageOutcomes(parts, { broker, groupId, state, signal })
          return new PreparedSnapshot(source, { state, keepTo, copied, outcomes })
        } catch (error) {
          signal.throwIfAborted()
          failure = error
          this.#logger.warn(
            { partition: name, broker, err: error },
            'could not fetch the missing batches; retrying with the next broker',
          )
        }
      await delay(RETRY_MS, signal)
    }
    throw failure
  }

  /** A lagging replica may still have aborted batches that were removed before the snapshot, and no later entry replaces. */
  async #checkSource(broker: number, groupId: number, state: PartitionSnapshot): Promise<void> {
    if (state.transactions === undefined) return
    const stored = await this.#ranges.digestOf(broker, { groupId, from: 0, to: 0 })
    const index = stored?.appliedIndex ?? 0
    if (index < state.appliedIndex || isRestoring(index))
      throw new BrokerError(
        'STORAGE_FAILED',
        `the database of broker ${broker} has not reached the snapshot yet`,
        { component: 'broker' },
      )
  }

  async #gather(
    broker: number,
    groupId: number,
    state: PartitionSnapshot,
    { signal, isEmpty }: Omit<Fetching, 'brokers'>,
  ): Promise<{ readonly keepTo: number | undefined; readonly from: number }> {
    const { logStart, nextOffset } = state
    if (nextOffset === 0) return { keepTo: undefined, from: 0 }
    const keepTo = isEmpty === true ? undefined : await this.#comparedTo(broker, groupId, state, signal)
    const from = keepTo ?? (await this.#copied.batchAt(groupId, logStart)) ?? logStart
    let at = await this.#copiedTo(broker, { groupId, from, to: nextOffset }, signal)
    const before = at
    // The first batch may begin before the log start offset, with messages that are already deleted.
    let first = keepTo === undefined && at === logStart ? undefined : from
    while (at < nextOffset) {
      const piece = await this.#piece(async () => {
        signal.throwIfAborted()
        const batches = await this.#ranges.readFrom(broker, { groupId, from: at, to: nextOffset })
        await delay(this.#rate.delayAfter(sizeOf(batches)), signal)
        return batches
      })
      const begin = piece[0]?.baseOffset ?? at
      if (first !== undefined && begin < at && begin >= from) {
        // Compaction has replaced several batches that were already copied with a single batch.
        await this.#copied.keepOnly({ groupId, from, to: begin })
        at = begin
      }
      checkChunk(piece, { at, mayBeginBefore: first === undefined, state })
      first ??= piece[0]!.baseOffset
      await this.#copied.add(groupId, piece)
      at = piece.at(-1)!.lastOffset + 1
      this.#batches += piece.length
      this.#bytes += sizeOf(piece)
    }
    this.#kept += before - (first ?? from) + (keepTo === undefined ? 0 : keepTo - Math.min(keepTo, logStart))
    this.#logger.info(
      { groupId, from: broker, keptTo: keepTo ?? 0, copiedBefore: before, nextOffset },
      'fetched the missing batches of a partition',
    )
    return { keepTo, from: first ?? from }
  }

  /** Returns the offset up to which the stored batches match another broker's, or `undefined` if none does. */
  async #comparedTo(
    broker: number,
    groupId: number,
    { logStart, nextOffset }: PartitionSnapshot,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    const start = await this.#ranges.batchAt(groupId, logStart)
    const stored = await this.#ranges.digest({ groupId, from: 0, to: 0 })
    if (start === undefined || stored === undefined) return undefined
    const to = Math.min(stored.nextOffset, nextOffset)
    let at = start
    while (at < to) {
      signal.throwIfAborted()
      const range = { groupId, from: at, to: await this.#ranges.endOf({ groupId, from: at, to }) }
      const own = await this.#ranges.digest(range).catch((error: unknown) => {
        // Damaged batches are copied like missing ones.
        if (error instanceof BrokerError && error.code === 'CORRUPT_BATCH') return undefined
        throw error
      })
      const isSame =
        own !== undefined && own.batchCount > 0 && (await this.#isSame(broker, range, own.digest))
      if (!isSame) break
      at = range.to
    }
    return at === start ? undefined : at
  }

  /** Returns the offset up to which the staged batches match another broker's, and deletes the later ones. */
  async #copiedTo(broker: number, range: BatchRange, signal: AbortSignal): Promise<number> {
    const { groupId, from, to } = range
    let at = from
    while (at < to) {
      signal.throwIfAborted()
      const next = await this.#copied.digest(groupId, at)
      if (next === undefined || next.range.to > to || !(await this.#isSame(broker, next.range, next.digest)))
        break
      at = next.range.to
    }
    await this.#copied.keepOnly({ groupId, from, to: at })
    return at
  }

  async #isSame(broker: number, range: BatchRange, digest: string): Promise<boolean> {
    return (await this.#ranges.digestOf(broker, range))?.digest === digest
  }

  async #piece<T>(get: () => Promise<T>): Promise<T> {
    if (this.#chunksInFlight === CHUNKS_IN_FLIGHT_MAX)
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    else this.#chunksInFlight++
    try {
      return await get()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#chunksInFlight--
      else next()
    }
  }
}

function sizeOf(batches: readonly StoredBatch[]): number {
  return batches.reduce((sum, { bytes }) => sum + bytes.length, 0)
}

/**
 * @throws BrokerError CORRUPT_BATCH unless the batches are contiguous, start at the expected offset and end within the
 * snapshot
 */
function checkChunk(
  piece: readonly StoredBatch[],
  expected: { readonly at: number; readonly mayBeginBefore: boolean; readonly state: PartitionSnapshot },
): void {
  const { mayBeginBefore, state } = expected
  let { at } = expected
  if (piece.length === 0) throw corrupt(`has no batch at offset ${at}`)
  for (const [i, { baseOffset, lastOffset }] of piece.entries()) {
    const follows = baseOffset === at || (i === 0 && mayBeginBefore && baseOffset < at && lastOffset >= at)
    if (!follows) throw corrupt(`continues at offset ${baseOffset} instead of ${at}`)
    // A batch that extends past the snapshot's end comes from a later compaction, which the log will replay.
    if (lastOffset >= state.nextOffset)
      throw corrupt(`has a batch that ends at offset ${lastOffset}, after the end of the snapshot`)
    at = lastOffset + 1
  }
}

function corrupt(what: string): BrokerError {
  return new BrokerError('CORRUPT_BATCH', `another broker's replica of the partition ${what}`, {
    component: 'broker',
  })
}
