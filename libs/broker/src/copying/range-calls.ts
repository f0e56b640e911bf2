import { callRpc, RPC, type RpcRequest, type RpcResponse } from '@sluice/contracts'
import { BrokerError, timeOfBatchBytes, verifyRecordBatch } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import type { StoredBatch } from '@sluice/partition'
import {
  type BatchRange,
  digestOfBatches,
  isDamage,
  type RangeDigest,
  type Stores,
} from '@sluice/persistence'
import type { RpcLink } from '@sluice/rpc'
import { firstIntactRun } from '../repair/intact-batches.js'
import { OutcomeCalls } from './outcome-calls.js'

const TIME = { timeoutMs: 10_000 }
/** The broker may first have to salvage a slice. */
const INSPECTION_TIME = { timeoutMs: 40_000 }

export type RangeRepair = RpcRequest<'RANGE_REPAIR'>

export class RangeCalls {
  readonly outcomes: OutcomeCalls
  readonly #stores: Stores
  readonly #linkTo: (brokerId: number) => Pick<RpcLink, 'request'> | undefined
  readonly #keep: ((range: BatchRange) => Promise<void>) | undefined

  /** @param keep quarantines the batches that a repair replaces */
  constructor(
    stores: Stores,
    linkTo: (brokerId: number) => Pick<RpcLink, 'request'> | undefined,
    keep?: (range: BatchRange) => Promise<void>,
  ) {
    this.#keep = keep
    this.#stores = stores
    this.#linkTo = linkTo
    this.outcomes = new OutcomeCalls(stores, (brokerId) => this.#link(brokerId))
  }

  batchAt(groupId: number, offset: number): Promise<number | undefined> {
    return this.#stores.ranges.batchAt(groupId, offset)
  }

  endOf(range: BatchRange): Promise<number> {
    return this.#stores.ranges.endOf(range)
  }

  /** @throws BrokerError CORRUPT_BATCH if the database cannot read the range */
  async digest(range: BatchRange): Promise<RangeDigest | undefined> {
    try {
      return await this.#stores.ranges.digest(range)
    } catch (cause) {
      if (!isDamage(cause)) throw cause
      throw new BrokerError('CORRUPT_BATCH', `its database is damaged: ${cause.message}`, {
        component: 'broker',
        cause,
      })
    }
  }

  /** @throws BrokerError, RpcError */
  async digestOf(brokerId: number, range: BatchRange): Promise<RangeDigest | undefined> {
    const { found } = await callRpc(this.#link(brokerId), RPC.RANGE_DIGEST, range, TIME)
    return found ?? undefined
  }

  /**
   * Reads the first batches of a range from another broker's database, starting with the batch that contains
   * `range.from`.
   * @throws BrokerError, RpcError
   */
  async readFrom(brokerId: number, range: BatchRange): Promise<readonly StoredBatch[]> {
    return verified(await callRpc(this.#link(brokerId), RPC.RANGE_READ, range, TIME))
  }

  /** Replaces a range of this broker's batches with the source broker's. */
  async repair({ groupId, from, to, digest, source }: RangeRepair): Promise<void> {
    // Only the transactions differ, or the request is a retry.
    if ((await this.digest({ groupId, from, to }))?.digest === digest) return
    const sourceIndex = (await this.digestOf(source, { groupId, from: 0, to: 0 }))?.appliedIndex
    const batches: StoredBatch[] = []
    for (let at = from; at < to;) {
      const part = await this.readFrom(source, { groupId, from: at, to })
      const last = part.at(-1)
      if (last === undefined) break
      batches.push(...part.filter(({ baseOffset }) => baseOffset >= from))
      at = last.lastOffset + 1
    }
    // Other batches are rejected, and replace nothing.
    if (digestOfBatches(batches) === digest) await this.#keep?.({ groupId, from, to })
    await this.#stores.ranges.replace({ groupId, from, to }, { batches, digest, sourceIndex })
  }

  async repairAt(brokerId: number, repair: RangeRepair): Promise<void> {
    await callRpc(this.#link(brokerId), RPC.RANGE_REPAIR, repair, TIME)
  }

  /** @throws BrokerError, RpcError */
  async inspectAt(brokerId: number, range: BatchRange): Promise<RpcResponse<'RANGE_INSPECT'>['damaged']> {
    return (await callRpc(this.#link(brokerId), RPC.RANGE_INSPECT, range, INSPECTION_TIME)).damaged
  }

  /** Returns the first intact batches of a range. */
  read(range: BatchRange): ReturnType<typeof firstIntactRun> {
    return firstIntactRun(this.#stores, range)
  }

  #link(brokerId: number): Pick<RpcLink, 'request'> {
    const link = this.#linkTo(brokerId)
    if (link === undefined)
      throw new BrokerError('BROKER_UNREACHABLE', `the address of broker ${brokerId} is not known`)
    return link
  }
}

function verified(batches: RpcResponse<'RANGE_READ'>): readonly StoredBatch[] {
  try {
    return batches.map(({ term, index, bytes: view }) => {
      const bytes = Uint8Array.from(view)
      const header = verifyRecordBatch(bytes)
      const { baseOffset, lastOffsetDelta } = header
      const maxTimestamp = timeOfBatchBytes(header, bytes)
      return { baseOffset, lastOffset: baseOffset + lastOffsetDelta, term, index, maxTimestamp, bytes }
    })
  } catch (cause) {
    throw new BrokerError(
      'CORRUPT_BATCH',
      `could not decode the batches from another broker: ${messageOf(cause)}`,
      {
        cause,
      },
    )
  }
}
