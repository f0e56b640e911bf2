import type { FetchResponse, RequeueCall } from '@sluice/contracts'
import { BrokerError, type StoredRecord } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { recordsIn, sizeOfRecord } from '../consume/fetched-records.js'
import type { Watch } from '../consume/long-poll.js'
import { isInDoubt, type PartitionSource, type Pass, RETRY_MS_MIN } from '../consume/pass.js'
import type { ModeParts } from './mode.js'

interface Fetched {
  readonly records: readonly StoredRecord[]
  readonly skipped: number
  /** The broker stopped within a gap. */
  readonly hasMore: boolean
}

/**
 * How long a fetch is retried after its response was lost. It may have advanced the cursor, so the other partitions
 * wait, or their messages would overtake those in the lost response.
 */
const IN_DOUBT_MS = 5000
/** The timeout of `lookUp` in a partition that has failed recently. */
const SUSPECT_LOOKUP_MS = 200
/** How often a long poll checks whether pending deliveries were requeued, which does not move a partition's end. */
const PENDING_POLL_MS = 1000

/** Reads the messages after a consumer's offset (cursor). With `ack: auto`, reading also advances the offset. */
export class CursorSource implements PartitionSource {
  readonly #parts: ModeParts
  readonly #pass: Pass
  readonly #autoAck: boolean
  /** True if the deliveries are pending until their response is sent. */
  readonly #confirms: boolean
  /** The consumer's offset in each partition that was empty, by Raft group id. */
  readonly #cursors = new Map<number, number>()
  /** Requeues for the fetched messages that did not fit into the response. */
  readonly #surplus: RequeueCall[] = []
  #hasPending = false

  constructor(parts: ModeParts, pass: Pass) {
    this.#parts = parts
    this.#pass = pass
    const { consumer, isClientSupplied } = pass.request
    this.#autoAck = consumer.ack === 'auto'
    // An ephemeral consumer ends with its client, which recovers a lost response by a retry with its key (ADR 91).
    this.#confirms = this.#autoAck && !(consumer.isEphemeral === true && isClientSupplied === true)
  }

  /** Requeues for the messages that partitions may have delivered, but that are not in the response. */
  get undelivered(): readonly RequeueCall[] {
    const { inDoubt, notLookedUp } = this.#pass
    if (inDoubt.size === 0 && notLookedUp.size === 0) return this.#surplus
    const lost = new Set([...inDoubt, ...notLookedUp])
    return [...this.#surplus, ...Array.from(lost, (raftGroupId) => this.#requeueOf(raftGroupId))]
  }

  /** True if a partition has reported pending deliveries of the consumer, to this request or another. */
  get hasPending(): boolean {
    return this.#hasPending
  }

  readonly requeues: NonNullable<PartitionSource['requeues']> = {
    isPending: ({ groupId }) => this.#parts.requeues.isPending(this.#pass.request.consumer.id, groupId),
    ended: ({ groupId }, timeoutMs) =>
      this.#parts.requeues.endedIn(this.#pass.request.consumer.id, groupId, timeoutMs),
  }

  readonly watch: Watch = (wake) => {
    const stops = Array.from(this.#cursors, ([raftGroupId, cursor]) =>
      this.#parts.watch.onMessage(raftGroupId, cursor, wake),
    )
    if (!this.#hasPending) return stops
    const timer = systemClock.setTimeout(wake, PENDING_POLL_MS)
    return [...stops, () => systemClock.clearTimeout(timer)]
  }

  /**
   * Fetches again the messages that an earlier attempt of the request received, possibly through another read manager.
   */
  async lookUp(): Promise<void> {
    const { suspects, limits } = this.#parts
    const found = await this.#pass.lookUp(async (partition) => {
      const timeoutMs = suspects.has(partition.groupId) ? SUSPECT_LOOKUP_MS : Infinity
      const fetching = this.#fetch(partition, Math.min(timeoutMs, limits.partitionTimeoutMs), true)
      return this.#decode(partition, await fetching)
    })
    for (const [partition, fetched] of found) await this.#keep(partition, fetched)
  }

  async take(partition: PartitionInfo, timeoutMs: number): Promise<boolean> {
    const pass = this.#pass
    try {
      let fetched: Fetched
      try {
        fetched = await this.#decode(partition, await this.#fetch(partition, timeoutMs))
      } catch (error) {
        if (!this.#autoAck || !isInDoubt(error)) throw error
        // This partition is retried before the others are read, or the messages that it may have delivered would be
        // late.
        pass.inDoubt.add(partition.groupId)
        const retryMs = Math.min(IN_DOUBT_MS, Math.max(pass.timeLeftMs, RETRY_MS_MIN))
        fetched = await this.#decode(partition, await this.#fetch(partition, retryMs))
      }
      await this.#keep(partition, fetched)
      return fetched.hasMore
    } catch (error) {
      // The consumer has to seek, so a retry would not help.
      if (error instanceof BrokerError && error.code === 'OFFSET_OUT_OF_RANGE') pass.stop(error)
      throw error
    }
  }

  async isEmpty({ groupId }: PartitionInfo, timeoutMs: number): Promise<boolean> {
    const request = { isLeased: false, ...this.#pass.identity }
    const { isEmpty, end, hasPending } = await this.#parts.partitions.isEmpty(groupId, request, { timeoutMs })
    this.#hasPending ||= hasPending === true
    if (isEmpty) this.#cursors.set(groupId, end)
    return isEmpty
  }

  #fetch({ groupId }: PartitionInfo, timeoutMs: number, lookupOnly = false): Promise<FetchResponse> {
    const pass = this.#pass
    const { consumerId, requestId, attempt, skipDeleted } = pass.identity
    const { room: messagesMax, bytesLeft: bytesMax } = pass
    const autoAck = this.#autoAck
    return this.#parts.partitions.fetch(
      groupId,
      {
        messagesMax,
        bytesMax,
        autoAck,
        confirms: this.#confirms,
        lookupOnly,
        consumerId,
        requestId,
        attempt,
        skipDeleted,
      },
      pass.within(timeoutMs),
    )
  }

  async #decode({ groupId }: PartitionInfo, response: FetchResponse): Promise<Fetched> {
    this.#hasPending ||= response.hasPending === true
    this.#pass.reservation.fill(response.batches)
    try {
      const records = (await recordsIn(response.batches, [response]))[0]!
      if (records.length === 0) this.#cursors.set(groupId, response.cursor)
      const { skipped, delivered, cursor, end } = response
      return {
        records,
        skipped,
        hasMore: records.length === 0 && skipped === 0 && !delivered && cursor < end,
      }
    } catch (error) {
      // The cursor has moved past messages that cannot be delivered.
      if (response.delivered) this.#pass.inDoubt.add(groupId)
      throw error
    }
  }

  async #keep(partition: PartitionInfo, { records, skipped }: Fetched): Promise<void> {
    const pass = this.#pass
    const kept = Math.min(records.length, pass.room)
    if (kept > 1)
      pass.messages.expect(
        records.reduce((sum, record) => sum + sizeOfRecord(record) + partition.name.length, 0),
      )
    await pass.addAll(records.slice(0, kept), (record) => pass.add(partition, record))
    if (skipped > 0 && (kept > 0 || records.length === 0)) pass.noteSkipped(partition, skipped)
    if (kept > 0) pass.delivered(partition)
    if (kept < records.length)
      this.#surplus.push(this.#requeueOf(partition.groupId, kept === 0 ? 0 : records[kept]!.offset))
  }

  /** @param from the first offset to requeue; the messages before it are in the response */
  #requeueOf(raftGroupId: number, from = 0): RequeueCall {
    const { consumerId, requestId, attempt } = this.#pass.identity
    return {
      consumerId,
      raftGroupId,
      requestId,
      from,
      attempt,
      orEarlier: this.#pass.notLookedUp.has(raftGroupId),
    }
  }
}
