import type { PartitionClient } from '@sluice/broker-client'
import { type StreamRequest, UNSETTLED_MESSAGES } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import type { Logger } from 'pino'
import { CallerWatch } from '../consume/caller.js'
import type { DeliveryCounts } from '../consume/delivery-counts.js'
import type { PartitionWatch } from '../consume/partition-watch.js'
import { type ConsumerIdentity, hasNoMembers } from '../consumer-directory.js'
import { LeasedStream, type LeasedStreamParts } from './leased-stream.js'
import { namedEvent, SILENCE } from './server-events.js'
import type { Piece, SharedReads } from './shared-reads.js'
import { StreamCaller } from './stream-caller.js'
import { throwUnlessTransient, RETRY_MS, SILENCE_MS, type StreamClient } from './stream-client.js'
import { formatPosition, parsePosition } from './stream-position.js'

/** A validated stream that has not started sending yet. */
export interface Stream {
  /** Sends messages until the client disconnects, this process stops, or the consumer is deleted. Never throws. */
  run(client: StreamClient): Promise<void>
}

export interface MessageStreamsParts extends LeasedStreamParts {
  readonly partitions: Pick<PartitionClient, 'position'>
  readonly reads: SharedReads
  readonly watch: Pick<PartitionWatch, 'onMessage'>
  readonly counts: Pick<DeliveryCounts, 'delivered'>
  readonly logger: Logger
}

export interface OpenStreamRequest extends StreamRequest {
  /** The id of the last event that the client received on an earlier stream. */
  readonly lastEventId: string | undefined
  /** For log lines. */
  readonly requestId: string
}

/**
 * The longest wait to batch messages into one socket write, whose CPU cost is mostly fixed. The wait grows with the
 * number of open streams.
 */
const GATHER_MS_MAX = 100
const GATHER_MS_PER_STREAM = 0.2
/** The delay before rereading a partition that unexpectedly returned no messages. */
const EMPTY_MS = 10
/** A read can return a message of 10 MiB, and a broker closes a connection with too many unsent responses. */
const READS_AT_ONCE = 4
/** A stream starts no further reads once it has this many bytes to write. */
const WRITE_BYTES = 8 * 1024 * 1024

/**
 * Pushes messages to consumers as Server-Sent Events. With `ack: manual`, a stream does not advance the consumer's
 * offset: it starts at the acknowledged offset, or after the event that Last-Event-ID names.
 */
export class MessageStreams {
  readonly #parts: MessageStreamsParts
  #openCount = 0

  constructor(parts: MessageStreamsParts) {
    this.#parts = parts
  }

  /**
   * @throws BrokerError CONSUMER_NOT_FOUND and the other errors of a consume request; INVALID_REQUEST for a consumer
   * with `ack: auto`, and for fields that do not apply to the consumer's ack mode
   */
  async open(request: OpenStreamRequest): Promise<Stream> {
    const consumer = await this.#parts.directory.consumer(request)
    switch (consumer.ack) {
      case 'manual':
        return this.#positioned(consumer, request)
      case 'each':
        return this.#leased(consumer, request)
      case 'auto':
        throw new BrokerError(
          'INVALID_REQUEST',
          `consumer ${consumer.id} has "ack": "auto"; a stream requires "ack": "manual" or "each"`,
          { field: 'consumer_id' },
        )
    }
  }

  async #positioned(consumer: ConsumerInfo, request: OpenStreamRequest): Promise<Stream> {
    const { lastEventId, messagesMax, member, requestId } = request
    if (member !== undefined) throw hasNoMembers(consumer)
    if (messagesMax !== undefined)
      throw new BrokerError(
        'INVALID_REQUEST',
        `consumer ${consumer.id} has "ack": "manual"; max_messages on a stream requires "ack": "each"`,
        { field: 'max_messages' },
      )
    const position = hasId(lastEventId) ? parsePosition(lastEventId) : await this.#acknowledged(consumer)
    return {
      run: (client) =>
        this.#run({ requestId, consumer }, client, async () => {
          const ready = namedEvent('ready', { consumer_id: consumer.id, topic: consumer.topic })
          await client.write(`${ready.slice(0, -1)}id: ${formatPosition(position)}\n\n`)
          await this.#follow({ identity: request, client, position })
        }),
    }
  }

  async #leased(consumer: ConsumerInfo, request: OpenStreamRequest): Promise<Stream> {
    const { lastEventId, messagesMax = UNSETTLED_MESSAGES.fallback, member, requestId } = request
    if (hasId(lastEventId))
      throw new BrokerError(
        'INVALID_REQUEST',
        `consumer ${consumer.id} has "ack": "each", so its events have no ids: omit Last-Event-ID; unsettled messages are redelivered`,
        { field: 'Last-Event-ID' },
      )
    if (member !== undefined) await this.#parts.members.readBy(consumer, member)
    return {
      run: (client) =>
        this.#run({ requestId, consumer }, client, async () => {
          const ready = { consumer_id: consumer.id, topic: consumer.topic, max_messages: messagesMax }
          await client.write(namedEvent('ready', ready))
          await new LeasedStream(this.#parts, { identity: request, messagesMax, member }, client).run()
        }),
    }
  }

  get openCount(): number {
    return this.#openCount
  }

  get #gatherMs(): number {
    return Math.min(this.#openCount * GATHER_MS_PER_STREAM, GATHER_MS_MAX)
  }

  async #acknowledged({ id, topic }: ConsumerInfo): Promise<Map<number, number>> {
    const { directory, partitions, timeoutMs } = this.#parts
    const all = await directory.freshPartitions(topic)
    const positions = all.map(async ({ groupId, number }) => {
      const { cursor } = await partitions.position(groupId, id, { timeoutMs })
      return [number, cursor] as const
    })
    return new Map(await Promise.all(positions))
  }

  async #run(
    { requestId, consumer }: { readonly requestId: string; readonly consumer: ConsumerInfo },
    client: StreamClient,
    follow: () => Promise<void>,
  ): Promise<void> {
    using _waiting = this.#parts.activity.waiting(consumer.id)
    this.#openCount++
    try {
      await follow()
    } catch (error) {
      if (!(error instanceof BrokerError))
        this.#parts.logger.error({ err: error, requestId }, 'a stream failed')
      const { code, message } =
        error instanceof BrokerError ? error : { code: 'INTERNAL', message: 'internal error' }
      await client.write(namedEvent('failure', { code, message }))
    } finally {
      this.#openCount--
    }
  }

  async #follow({ identity, client, position }: OpenStream): Promise<void> {
    const { directory, longPoll, activity, clock } = this.#parts
    const listeners = new StreamCaller(client)
    const caller = new CallerWatch(listeners, clock)
    /** Numbers of the partitions that may have messages for the stream. */
    const due = new Set(directory.partitions(identity.topic).map(({ number }) => number))
    for (let lastMs = -Infinity; !client.gone && !longPoll.isStopped;) {
      const consumer = await directory.reader(identity)
      activity.seen('consumer', consumer.id)
      const partitions = directory.partitions(identity.topic)
      const wanted = partitions.filter(({ number }) => due.has(number) || !position.has(number))
      if (wanted.length > 0 && consumer.isPaused !== true) {
        const restMs = lastMs + this.#gatherMs - clock.monotonic()
        if (restMs > 0) await delay(restMs)
        const { events, hasAdvanced } = await this.#read(wanted, position, due)
        if (events.length > 0) {
          lastMs = clock.monotonic()
          await client.write(events)
        } else if (!hasAdvanced) await (due.size > 0 ? this.#parts.retries.pause(RETRY_MS) : delay(EMPTY_MS))
        continue
      }
      await longPoll.wait(consumer, (wake) => this.#watch(partitions, position, due, wake), {
        timeoutMs: SILENCE_MS,
        caller,
      })
      listeners.forget()
      if (due.size === 0 || consumer.isPaused === true) await client.write(SILENCE)
    }
  }

  /** Advances `position`, and removes the partitions that were read to their end from `due`. */
  async #read(
    wanted: readonly PartitionInfo[],
    position: Map<number, number>,
    due: Set<number>,
  ): Promise<{ readonly events: Buffer; readonly hasAdvanced: boolean }> {
    // The partitions that have been due the longest come first.
    const ranks = new Map(Array.from(due, (number, rank) => [number, rank]))
    const queue = wanted.toSorted((a, b) => (ranks.get(a.number) ?? -1) - (ranks.get(b.number) ?? -1))
    const read = await this.#readFirst(queue, position)
    const events: Buffer[] = []
    let hasAdvanced = false
    for (const [i, outcome] of read.entries()) {
      const { number, name } = queue[i]!
      due.delete(number)
      if (outcome.status === 'rejected') {
        throwUnlessTransient(outcome.reason)
        due.add(number)
        continue
      }
      const piece = outcome.value
      hasAdvanced ||= piece.to > (position.get(number) ?? 0)
      position.set(number, piece.to)
      if (piece.to < piece.end) due.add(number)
      this.#parts.counts.delivered(piece.count, piece.events.length)
      events.push(...eventsOf(name, piece, position))
    }
    return { events: Buffer.concat(events), hasAdvanced }
  }

  /** Reads the partitions in order, until there is enough to write or `READS_AT_ONCE` reads have failed. */
  async #readFirst(
    partitions: readonly PartitionInfo[],
    position: ReadonlyMap<number, number>,
  ): Promise<readonly PromiseSettledResult<Piece>[]> {
    const started: Promise<Piece>[] = []
    let sizeBytes = 0
    const readOn = async (): Promise<void> => {
      while (started.length < partitions.length && sizeBytes < WRITE_BYTES) {
        const partition = partitions[started.length]!
        const piece = this.#parts.reads.read(partition, position.get(partition.number) ?? 0)
        started.push(piece)
        const { events } = await piece
        sizeBytes += events.length
      }
    }
    await Promise.allSettled(partitions.slice(0, READS_AT_ONCE).map(readOn))
    return Promise.allSettled(started)
  }

  #watch(
    partitions: readonly PartitionInfo[],
    position: ReadonlyMap<number, number>,
    due: Set<number>,
    wake: () => void,
  ): readonly (() => void)[] {
    return partitions.map(({ groupId, number }) =>
      this.#parts.watch.onMessage(groupId, position.get(number) ?? 0, () => {
        due.add(number)
        wake()
      }),
    )
  }
}

function hasId(lastEventId: string | undefined): lastEventId is string {
  return lastEventId !== undefined && lastEventId !== ''
}

interface OpenStream {
  readonly identity: ConsumerIdentity
  readonly client: StreamClient
  readonly position: Map<number, number>
}

/** Starts with a `skipped` event if earlier messages were deleted. The last event's id is the stream's position. */
function eventsOf(
  name: string,
  { events, skipped }: Piece,
  position: Map<number, number>,
): readonly Buffer[] {
  const lost = skipped === 0 ? '' : namedEvent('skipped', { [name]: skipped })
  if (events.length === 0) return lost === '' ? [] : [Buffer.from(lost)]
  return [Buffer.from(lost), events, Buffer.from(`id: ${formatPosition(position)}\n\n`)]
}
