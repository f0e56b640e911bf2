import { isAbortedGap, toClientBatch, toGapMarker } from '@sluice/domain'
import { delay, onAbort, systemClock, TurnBudget } from '@sluice/foundation'
import { ErrorCode, FETCH, type RequestOf, type ResponseOf } from '@sluice/kafka-protocol'
import type { MessageRange } from '../../delivery/reading/gaps.js'
import { readableEnd } from '../../delivery/reading/partition-reader.js'
import { allowedBytes, RESPONSE_ROOM } from '../../delivery/response-room.js'
import type { PartitionReplica } from '../../replica/partition-replica.js'
import { handle, type Handler, type RequestContext } from '../handler.js'
import { KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { type Source, sourcesOf } from './fetch-sources.js'
import { type Isolation, isolationOf } from './isolation.js'
import { ReadErrors } from './read-errors.js'

type Request = RequestOf<typeof FETCH>

interface Draft extends Isolation {
  readonly tenant: string
  readonly sources: readonly Source[]
  readonly bytesMax: number
  /** The stored size of its batches. */
  heldBytes: number
  /** The size of the batches that were read, but did not fit. */
  skippedBytes: number
  /** True if the last round of reads left out messages because the broker had no memory for them. */
  lacksMemory: boolean
}

const MIB = 1024 * 1024
const RESPONSE_BYTES_MAX = 8 * MIB
/** While all drafts together are larger, a fetch that has messages does not wait for more. */
const WAITING_BYTES_MAX = 16 * MIB
const MEMORY_RETRY_MS = 25
/** A fetch that has messages reads no further partitions after this time. */
const READ_MS_MAX = 500
const WAIT_MS_MAX = 5 * 60_000
/** An idle leader sends no heartbeats, so it confirms this often that consumers are not waiting at a deposed one. */
const CONFIRM_MS = 20_000
/** One commit wakes all consumers of a partition. This many batches are served in one turn of the event loop. */
const BATCHES_PER_TURN = 2000
/** What reading and responding costs apart from the batches, in batches. */
const READ_COST = 50
/** Converting this many bytes costs as much as one more batch. */
const BYTES_PER_COST = 8 * 1024

/** @param unsentBytes returns the bytes of unsent responses that count against a tenant */
export function fetchHandler(parts: KafkaParts, unsentBytes: (tenant: string) => number): Handler {
  const fetching = new Fetching(parts, unsentBytes)
  return handle(FETCH, (request, context) => fetching.respond(request, context))
}

/**
 * Serves fetch requests, with long polling and without fetch sessions. The broker removes aborted batches for
 * `read_committed`, so no batch with messages is marked as transactional, and the list of aborted transactions is empty.
 */
class Fetching {
  readonly #parts: KafkaParts
  readonly #unsentBytes: (tenant: string) => number
  readonly #confirmedAt = new WeakMap<PartitionReplica, number>()
  readonly #budget = new TurnBudget(BATCHES_PER_TURN)
  /** The consumers that read a batch at the same time share its converted form. */
  readonly #converted = new WeakMap<Uint8Array, WeakRef<Uint8Array>>()
  readonly #errors: ReadErrors
  /** The sum over all drafts. */
  #heldBytes = 0

  constructor(parts: KafkaParts, unsentBytes: (tenant: string) => number) {
    this.#parts = parts
    this.#unsentBytes = unsentBytes
    this.#errors = new ReadErrors(parts)
  }

  async respond(request: Request, context: RequestContext): Promise<ResponseOf<typeof FETCH>> {
    if (request.sessionId !== 0 && request.sessionEpoch > 0)
      return { errorCode: ErrorCode.FETCH_SESSION_ID_NOT_FOUND }
    const topics = await sourcesOf(this.#parts, request.topics, context)
    const draft: Draft = {
      tenant: context.tenant,
      readsUncommitted: isolationOf(request).readsUncommitted,
      sources: topics.flatMap(({ sources }) => sources),
      bytesMax: Math.min(request.maxBytes, RESPONSE_BYTES_MAX),
      heldBytes: 0,
      skippedBytes: 0,
      lacksMemory: false,
    }
    try {
      await this.#fill(draft, request, context)
    } finally {
      // The connection counts the response as unsent before the next turn.
      if (draft.heldBytes > 0) systemClock.setImmediate(() => (this.#heldBytes -= draft.heldBytes))
    }
    if (!context.access.isAdmitted)
      throw new KafkaError(ErrorCode.SASL_AUTHENTICATION_FAILED, 'The key was revoked or has expired.')
    return {
      responses: topics.map(({ topic, topicId, sources }) => ({
        topic,
        topicId,
        partitions: sources.map(({ index, errorCode, replica, records }) => ({
          partitionIndex: index,
          errorCode,
          highWatermark: replica?.nextOffset ?? -1,
          lastStableOffset: replica?.stableOffset ?? -1,
          logStartOffset: replica?.logStart ?? -1,
          records,
        })),
      })),
    }
  }

  /** Reads and waits until the response is due. */
  async #fill(draft: Draft, { maxWaitMs, minBytes }: Request, context: RequestContext): Promise<void> {
    const { clock } = this.#parts
    const { sources } = draft
    const deadline = clock.monotonic() + Math.min(maxWaitMs, WAIT_MS_MAX)
    for (;;) {
      await this.#readAll(draft, context)
      const waitMs = deadline - clock.monotonic()
      const sizeBytes = sources.reduce((sum, source) => sum + source.sizeBytes, 0)
      const isOver = sources.some(({ replica, isFull }) => replica === undefined || isFull)
      if (isOver || sizeBytes >= minBytes || waitMs <= 0 || context.signal.aborted) return
      if (sizeBytes > 0 && this.#heldBytes > WAITING_BYTES_MAX) return
      if (draft.lacksMemory) await delay(Math.min(waitMs, MEMORY_RETRY_MS))
      else await this.#awaitMessages(draft, waitMs, context.signal)
    }
  }

  /** Reads what has arrived in each partition. It starts at a random one, so that none starves when responses are full. */
  async #readAll(draft: Draft, { version, signal }: RequestContext): Promise<void> {
    const { clock, random } = this.#parts
    const ready = draft.sources.filter(
      ({ replica, offset }) => replica !== undefined && !(replica.isLeading && offset === replica.nextOffset),
    )
    const first = ready.length > 1 ? random.below(ready.length) : 0
    const deadline = clock.monotonic() + READ_MS_MAX
    draft.lacksMemory = false
    for (let i = 0; i < ready.length && !signal.aborted; i++) {
      const source = ready[(first + i) % ready.length]!
      try {
        await this.#read(draft, source, deadline)
      } catch (error) {
        source.errorCode = this.#errors.fetchCodeOf(error, version)
        source.replica = undefined
        source.records.length = 0
        // Each of the other partitions could take as long to fail.
        if (clock.monotonic() > deadline) return
      }
    }
  }

  async #read(draft: Draft, source: Source, deadline: number): Promise<void> {
    const replica = source.replica!
    const leader = replica.leader()
    // A deposed leader may lack the newest messages, and must not make the consumer reset its position.
    if (source.offset > replica.nextOffset) await leader.barrier()
    if (source.offset > replica.nextOffset || source.offset < replica.logStart)
      throw outOfRange(source, replica)
    if (source.offset >= readableEnd(replica, draft)) return
    const bytesMax = this.#roomFor(draft, source)
    const isDone =
      draft.heldBytes > 0 &&
      (bytesMax <= 0 || draft.skippedBytes > RESPONSE_BYTES_MAX || this.#parts.clock.monotonic() > deadline)
    if (
      isDone ||
      (this.#usedBytes(draft) > RESPONSE_ROOM.fullBytes &&
        replica.recent.read(source.offset, 1, 1) === undefined)
    ) {
      leaveOut(draft, source)
      return
    }
    const bounds = {
      bytesMax: Math.max(bytesMax, 1),
      messagesMax: Infinity,
      isWhole: true,
      mayEndInGap: true,
      readsUncommitted: draft.readsUncommitted,
    }
    const range = await this.#parts.reader.read(replica, source.offset, bounds)
    if (range === undefined) throw outOfRange(source, replica)
    const { batches, marker } = contentOf(range)
    const sizeBytes = batches.reduce((sum, batch) => sum + batch.length, marker?.length ?? 0)
    // The first messages of a response may exceed the client's limits, so that it always makes progress.
    const isTooLarge = draft.heldBytes > 0 && sizeBytes > bytesMax
    // Other fetches may have taken the memory during the read.
    if (
      isTooLarge ||
      (sizeBytes > RESPONSE_ROOM.exemptBytes && this.#usedBytes(draft) > RESPONSE_ROOM.fullBytes)
    ) {
      if (isTooLarge) draft.skippedBytes += sizeBytes
      leaveOut(draft, source)
      return
    }
    draft.heldBytes += sizeBytes
    this.#heldBytes += sizeBytes
    await this.#budget.spend(READ_COST + range.batches.length + sizeBytes / BYTES_PER_COST)
    const converted = batches.map((stored) => this.#convert(stored))
    for (const batch of marker === undefined ? converted : [...converted, marker]) {
      source.records.push(batch)
      source.sizeBytes += batch.length
    }
    source.offset = range.to
    source.isFull = range.to < readableEnd(replica, draft)
    replica.wasRead(range.count)
  }

  #usedBytes({ tenant }: Draft): number {
    return this.#heldBytes + this.#unsentBytes(tenant)
  }

  #roomFor(draft: Draft, source: Source): number {
    const allowed = allowedBytes(this.#usedBytes(draft))
    return Math.min(Math.min(draft.bytesMax, allowed) - draft.heldBytes, source.bytesMax - source.sizeBytes)
  }

  #convert(stored: Uint8Array): Uint8Array {
    let batch = this.#converted.get(stored)?.deref()
    if (batch === undefined) this.#converted.set(stored, new WeakRef((batch = toClientBatch(stored))))
    return batch
  }

  /** Resolves when any partition has new messages or loses its leader, when the client disconnects, or after `waitMs`. */
  async #awaitMessages(draft: Draft, waitMs: number, signal: AbortSignal): Promise<void> {
    const { sources } = draft
    if (sources.some(({ replica, offset }) => !replica!.isLeading || readableEnd(replica!, draft) > offset))
      return
    const undo: (() => void)[] = []
    await new Promise<void>((resolve) => {
      const timer = systemClock.setTimeout(resolve, Math.ceil(Math.min(waitMs, CONFIRM_MS)))
      undo.push(() => systemClock.clearTimeout(timer), onAbort(signal, resolve))
      for (const { replica } of sources) {
        undo.push(replica!.leader().onAdvance(resolve))
        this.#confirmLeadership(replica!)
      }
    })
    for (const step of undo) step()
  }

  #confirmLeadership(replica: PartitionReplica): void {
    const now = this.#parts.clock.monotonic()
    if (now - (this.#confirmedAt.get(replica) ?? -Infinity) < CONFIRM_MS) return
    this.#confirmedAt.set(replica, now)
    // If it fails, the replica has stepped down, which ends the wait.
    replica.confirmedLeader().catch(() => undefined)
  }
}

/** Returns the stored batches to send, and the marker that moves the client past a gap after them. */
function contentOf({ from, to, count, batches }: MessageRange): {
  readonly batches: readonly Uint8Array[]
  readonly marker?: Uint8Array
} {
  if (count === to - from) return { batches }
  const last = batches.at(-1)!
  const kept = count === 0 ? [] : batches.filter((batch) => !isAbortedGap(batch))
  return kept.at(-1) === last ? { batches: kept } : { batches: kept, marker: toGapMarker(last) }
}

/** Records that a partition's next messages are not added. A draft with other messages is sent, and an empty one waits. */
function leaveOut(draft: Draft, source: Source): void {
  if (draft.heldBytes > 0) source.isFull = true
  else draft.lacksMemory = true
}

function outOfRange({ offset }: Source, { info }: PartitionReplica): KafkaError {
  return new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, `Partition ${info.name} has no offset ${offset}.`)
}
