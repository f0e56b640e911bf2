import {
  BrokerError,
  encodeRecordBatch,
  type DedupEntry,
  type Durability,
  type RecordData,
  withAppendTime,
  withDedupEntries,
  type KeyHold,
  type KeyOutcome,
} from '@sluice/domain'
import { type ByteBudget, type Clock, invariant, systemClock, toError } from '@sluice/foundation'
import { BatchSequence } from './batch-sequence.js'

export interface AccumulatorLimits {
  /** A larger single record is sent alone. */
  readonly batchBytesMax: number
  readonly batchRecordsMax: number
  /** The maximum bytes queued for one partition, including the batch in flight. */
  readonly queueBytesMax: number
  readonly timeoutMs: number
}

/**
 * Sends one record batch to the partition's leader, and resolves when the batch is stored as `acks` requires. If the
 * partition already knows some of the batch's idempotency keys, nothing is stored, and `repeated` gives the earlier
 * outcome of each such key, by its index among the batch's keys.
 */
export type SendBatch = (
  batch: Uint8Array,
  options: { readonly timeoutMs: number; readonly acks: Durability },
) => Promise<Omit<Stored, 'earlierAt'> | { readonly repeated: ReadonlyMap<number, KeyOutcome> }>

/** What lets a partition recognise the records of a retry. */
export interface PartIdentity {
  /** The idempotency key: 16 bytes as 32 hex digits. */
  readonly id: string
  /** The timestamp for records that have none, in milliseconds since the epoch. */
  readonly at: number
  /**
   * The hash of the record's `dedup_key`; a record that has one is always sent under an idempotency key of its own.
   * `DedupKeyGuard` keeps two records with the same hash out of one batch.
   */
  readonly keyHash?: string | undefined
  readonly hold?: KeyHold | undefined
}

export interface Stored {
  readonly baseOffset: number
  readonly durability: Durability
  /** Set for duplicates: the timestamp that the earlier request gave to records without their own. */
  readonly earlierAt?: number | undefined
  /** The timestamp of the records, if the leader has replaced theirs. */
  readonly logAppendTime?: number | undefined
}

/** The records that one produce request sends to one partition. They stay in one batch and in order. */
interface Part {
  readonly records: readonly RecordData[]
  readonly sizeBytes: number
  readonly identity: PartIdentity | undefined
  /** The minimum durability that the request waits for. */
  readonly acks: Durability
  /** On the monotonic clock. */
  readonly deadline: number
  responded: boolean
  readonly resolve: (stored: Stored) => void
  readonly reject: (error: Error) => void
}

interface Flight {
  readonly parts: readonly Part[]
  readonly since: number
}

/** A partition gets no unkeyed messages if its batch has been in flight this long, or one failed this recently. */
const STALL_MS = 1000
/** A partition is failing when it has stored no batch for this long. */
const FAILING_AFTER_MS = 3000
/** How long a failed batch counts as evidence of that. */
const FAILURE_COUNTS_MS = 5000
/** A broker stores the keys of all parts of a batch in one turn of its event loop. */
const BATCH_PARTS_MAX = 2500

/**
 * Batches the records for one partition, with at most one batch in flight. Records that arrive while a batch is in
 * flight, or in the same turn of the event loop, are sent together in the next batch.
 */
export class BatchAccumulator {
  readonly #name: string
  readonly #send: SendBatch
  readonly #producerId: bigint
  readonly #sequence = new BatchSequence()
  readonly #clock: Clock
  readonly #budget: ByteBudget
  readonly #limits: AccumulatorLimits
  #queue: Part[] = []
  #queuedBytes = 0
  #flight: Flight | undefined
  #scheduled = false
  #failedAt = -Infinity
  /** The monotonic time since which no batch has been stored. Undefined if the last batch was stored. */
  #unstoredSince: number | undefined
  #rejection: BrokerError | undefined

  constructor(parts: {
    readonly name: string
    readonly send: SendBatch
    /** Returns whether a batch may carry its append time. */
    /** The producer id of this process, by which brokers deduplicate its batches. */
    readonly producerId: bigint
    readonly clock: Clock
    readonly budget: ByteBudget
    readonly limits: AccumulatorLimits
  }) {
    this.#name = parts.name
    this.#send = parts.send
    this.#producerId = parts.producerId
    this.#clock = parts.clock
    this.#budget = parts.budget
    this.#limits = parts.limits
  }

  /** True while the partition seems unable to store messages, so other partitions are a better choice. */
  get stalled(): boolean {
    const now = this.#clock.monotonic()
    return (
      now - this.#failedAt < STALL_MS || (this.#flight !== undefined && now - this.#flight.since > STALL_MS)
    )
  }

  get isBusy(): boolean {
    return this.#flight !== undefined || this.#queue.length > 0
  }

  /** True if the partition has stored nothing for a while, and a batch has failed recently or is still in flight. */
  get isFailing(): boolean {
    const now = this.#clock.monotonic()
    if (this.#unstoredSince === undefined || now - this.#unstoredSince < FAILING_AFTER_MS) return false
    return this.#flight !== undefined || now - this.#failedAt < FAILURE_COUNTS_MS
  }

  /**
   * Queues records for the partition, and resolves with the offset of the first one once all are stored in one batch.
   * @param records must fit into one batch, and must not be modified afterwards
   * @param identity if records with this idempotency key were already stored, nothing is stored and the earlier offset
   * is returned
   * @param acks the minimum durability; a batch waits for the strictest setting among its records
   * @throws BrokerError OVERLOADED; TIMEOUT, whose `outcome` says whether the records may be stored; or the leader's
   * rejection
   */
  add(
    records: readonly RecordData[],
    sizeBytes: number,
    identity?: PartIdentity,
    acks: Durability = 'quorum',
  ): Promise<Stored> {
    if (this.#rejection !== undefined) return Promise.reject(this.#rejection)
    const isFull = this.#queuedBytes > 0 && this.#queuedBytes + sizeBytes > this.#limits.queueBytesMax
    if (isFull || !this.#budget.take(sizeBytes))
      return Promise.reject(
        new BrokerError(
          'OVERLOADED',
          isFull
            ? `the queue for ${this.#name} is full (${this.#queuedBytes} bytes); retry with backoff`
            : `the write manager's queue is full (${this.#budget.usedBytes} bytes); retry with backoff`,
          { outcome: 'no' },
        ),
      )
    this.#queuedBytes += sizeBytes
    return new Promise((resolve, reject) => {
      const deadline = this.#clock.monotonic() + this.#limits.timeoutMs
      this.#queue.push({ records, sizeBytes, identity, acks, deadline, responded: false, resolve, reject })
      this.#schedule()
    })
  }

  /**
   * Fails the produce requests that have timed out. The batch in flight continues for the requests that are still
   * waiting.
   */
  expire(): void {
    const now = this.#clock.monotonic()
    let expired = 0
    while (expired < this.#queue.length && this.#queue[expired]!.deadline <= now) expired++
    // Thousands of parts can expire together, and a stack trace for each would stall the process.
    let unsent: BrokerError | undefined
    let unconfirmed: BrokerError | undefined
    for (const part of this.#queue.splice(0, expired)) {
      this.#release(part)
      part.reject(
        (unsent ??= new BrokerError(
          'TIMEOUT',
          `timed out after ${this.#limits.timeoutMs} ms in the queue for ${this.#name}; the messages were not sent`,
          {
            outcome: 'no',
          },
        )),
      )
    }
    for (const part of this.#flight?.parts ?? []) {
      if (part.deadline > now) break
      if (part.responded) continue
      part.responded = true
      part.reject(
        (unconfirmed ??= new BrokerError(
          'TIMEOUT',
          `${this.#name} did not confirm within ${this.#limits.timeoutMs} ms; the messages may still be stored`,
          { outcome: 'unknown' },
        )),
      )
    }
  }

  /**
   * Rejects the queued records with SHUTTING_DOWN. The batch in flight is left alone, because its requests have already
   * stopped waiting.
   */
  close(): void {
    this.#rejectAll(new BrokerError('SHUTTING_DOWN', 'this process is stopping', { outcome: 'no' }))
  }

  /** Rejects the queued records and all future ones, because the partition has been deleted. */
  markDeleted(): void {
    this.#rejectAll(
      new BrokerError('TOPIC_NOT_FOUND', `the topic of ${this.#name} was deleted`, { outcome: 'no' }),
    )
  }

  #rejectAll(rejection: BrokerError): void {
    this.#rejection = rejection
    for (const part of this.#queue.splice(0)) {
      this.#release(part)
      part.reject(rejection)
    }
  }

  #schedule(): void {
    if (this.#scheduled || this.#flight !== undefined || this.#queue.length === 0) return
    this.#scheduled = true
    // `setImmediate` runs after this turn's socket reads, so all requests that they bring join this batch.
    systemClock.setImmediate(() => {
      this.#scheduled = false
      this.#sendNext()
    })
  }

  #sendNext(): void {
    const parts = this.#takeBatch()
    if (parts.length === 0) return
    const now = this.#clock.monotonic()
    this.#flight = { parts, since: now }
    // An old failure says nothing about this batch.
    if (now - this.#failedAt >= FAILURE_COUNTS_MS) this.#unstoredSince = now
    // The batch is retried until the latest deadline among its requests.
    const timeoutMs = Math.max(parts[parts.length - 1]!.deadline - now, 1)
    this.#deliver(parts, now + timeoutMs).then(
      () => {
        this.#failedAt = -Infinity
        this.#unstoredSince = undefined
        this.#landed(parts)
      },
      (error: unknown) => {
        this.#failedAt = this.#clock.monotonic()
        const failure = toError(error)
        for (const part of parts) settle(part, () => part.reject(failure))
        this.#landed(parts)
      },
    )
  }

  /**
   * Sends the records of several produce requests as one batch. If the partition reports some as duplicates, the rest
   * are sent again. Each request completes as soon as its outcome is known.
   */
  async #deliver(parts: readonly Part[], deadline: number): Promise<void> {
    let open = parts
    while (open.length > 0) {
      const timeoutMs = Math.max(deadline - this.#clock.monotonic(), 1)
      const acks = open.every((part) => part.acks === 'leader') ? 'leader' : 'quorum'
      const response = await this.#send(this.#encode(open), { timeoutMs, acks })
      if (!('repeated' in response)) {
        const { durability, logAppendTime } = response
        let offset = response.baseOffset
        for (const part of open) {
          settle(part, () => part.resolve({ baseOffset: offset, durability, logAppendTime }))
          offset += part.records.length
        }
        return
      }
      const identified = open.filter(({ identity }) => identity !== undefined)
      const repeated = new Set<Part>()
      for (const [place, earlier] of response.repeated) {
        const part = identified[place]
        invariant(part !== undefined, 'a repeated key is one of those that were sent')
        repeated.add(part)
        settle(part, () => this.#respondToRepeated(part, earlier))
      }
      invariant(repeated.size > 0, 'a response that stores nothing names the keys that are already stored')
      open = open.filter((part) => !repeated.has(part))
    }
  }

  #encode(parts: readonly Part[]): Uint8Array {
    const entries: DedupEntry[] = []
    const records: RecordData[] = []
    for (const { records: own, identity } of parts) {
      if (identity !== undefined)
        entries.push({
          id: identity.id,
          at: identity.at,
          first: records.length,
          count: own.length,
          keyHash: identity.keyHash,
          hold: identity.hold,
        })
      for (const record of own) records.push(record)
    }
    const { producerEpoch, baseSequence } = this.#sequence.take(records.length)
    const marked = withDedupEntries(records, entries)
    return encodeRecordBatch({
      records: withAppendTime(marked),
      producerId: this.#producerId,
      producerEpoch,
      baseSequence,
    })
  }

  #respondToRepeated(part: Part, earlier: KeyOutcome): void {
    // The leader reports only committed duplicates, so their durability is `quorum`.
    if (earlier.kind === 'stored')
      part.resolve({ baseOffset: earlier.baseOffset, durability: 'quorum', earlierAt: earlier.at })
    else
      part.reject(
        new BrokerError(
          'TIMEOUT',
          `a later attempt of this request has blocked this attempt from writing to ${this.#name}, and may have stored the messages in another partition`,
          { outcome: 'unknown' },
        ),
      )
  }

  #landed(parts: readonly Part[]): void {
    invariant(this.#flight?.parts === parts, 'a partition has only one batch in flight')
    this.#flight = undefined
    for (const part of parts) this.#release(part)
    this.#schedule()
  }

  #takeBatch(): readonly Part[] {
    let count = 0
    let bytes = 0
    let records = 0
    const ids = new Set<string>()
    while (count < Math.min(this.#queue.length, BATCH_PARTS_MAX)) {
      const part = this.#queue[count]!
      bytes += part.sizeBytes
      records += part.records.length
      if (count > 0 && (bytes > this.#limits.batchBytesMax || records > this.#limits.batchRecordsMax)) break
      // A duplicate goes into the next batch, when the partition can recognise its id.
      if (part.identity !== undefined && ids.has(part.identity.id)) break
      if (part.identity !== undefined) ids.add(part.identity.id)
      count++
    }
    return this.#queue.splice(0, count)
  }

  #release(part: Part): void {
    this.#queuedBytes -= part.sizeBytes
    this.#budget.release(part.sizeBytes)
  }
}

/** Calls `respond`, unless the request has already timed out. */
function settle(part: Part, respond: () => void): void {
  if (part.responded) return
  part.responded = true
  respond()
}
