import type { ActivityReporter, LeaseClient, RetryBudget } from '@sluice/broker-client'
import { type Clock, delay, randomId } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import { CallerWatch } from '../consume/caller.js'
import type { Consumed, ConsumeService } from '../consume-service.js'
import type { LongPoll } from '../consume/long-poll.js'
import type { ConsumerDirectory, ConsumerIdentity } from '../consumer-directory.js'
import type { MemberPartitions } from '../leases/member-partitions.js'
import { namedEvent, openEvents, SILENCE } from './server-events.js'
import { StreamCaller } from './stream-caller.js'
import { throwUnlessTransient, RETRY_MS, SILENCE_MS, type StreamClient } from './stream-client.js'
import { StreamIsolation } from './stream-isolation.js'
import { UnsettledMessages } from './unsettled-messages.js'

export interface LeasedStreamParts {
  readonly retries: RetryBudget
  readonly directory: ConsumerDirectory
  readonly leaseClient: Pick<LeaseClient, 'held' | 'settle'>
  readonly consumeService: Pick<ConsumeService, 'consume' | 'undelivered'>
  readonly longPoll: LongPoll
  readonly members: Pick<MemberPartitions, 'readBy'>
  readonly activity: Pick<ActivityReporter, 'seen' | 'waiting'>
  readonly clock: Clock
  readonly timeoutMs: number
}

export interface LeasedStreamRequest {
  readonly identity: ConsumerIdentity
  /** How many unsettled messages the client may hold. */
  readonly messagesMax: number
  /** Only used with `order: partition`. */
  readonly member: string | undefined
}

/** A stream reads on only when its client has taken the last write, so a stalled one holds this much, or one batch. */
const WRITE_BYTES_MAX = 256 * 1024
/** The heartbeat interval of a member whose stream is at `messagesMax`. */
const HEARTBEAT_MS = 1000
/** The pause after an empty response while a job is deferred. Long polls return at once then, so the stream would spin. */
const DEFERRING_POLL_MS = 200

/**
 * Streams leased messages to a client, up to its limit of unacknowledged messages. When the client disconnects,
 * messages that were not sent yet are requeued immediately. After a clean close, its unacknowledged messages are
 * released too. Otherwise the client may still be processing them, so they are redelivered when their leases expire.
 */
export class LeasedStream {
  readonly #parts: LeasedStreamParts
  readonly #request: LeasedStreamRequest
  readonly #client: StreamClient
  readonly #caller: StreamCaller
  readonly #unsettled: UnsettledMessages
  readonly #isolation: StreamIsolation
  #lastWriteMs: number

  constructor(parts: LeasedStreamParts, request: LeasedStreamRequest, client: StreamClient) {
    this.#parts = parts
    this.#request = request
    this.#client = client
    this.#caller = new StreamCaller(client)
    this.#unsettled = new UnsettledMessages({ ...parts, consumerId: request.identity.consumerId })
    this.#isolation = new StreamIsolation(this.#unsettled, parts.clock)
    this.#lastWriteMs = parts.clock.monotonic()
  }

  get #room(): number {
    return this.#isolation.pauseMs() > 0 ? 0 : this.#request.messagesMax - this.#unsettled.count
  }

  /**
   * Sends messages until the client disconnects, one of its leases expires, or this process stops.
   * @throws BrokerError when the consumer can no longer receive messages
   */
  async run(): Promise<void> {
    const { longPoll } = this.#parts
    try {
      while (!this.#client.gone && !longPoll.isStopped && !this.#unsettled.hasExpired) {
        const room = this.#room
        if (room > 0) await this.#sendNext(room)
        else await this.#awaitRoom()
        this.#caller.forget()
      }
      if (this.#unsettled.hasExpired) await this.#client.write(namedEvent('expired', EXPIRED))
    } finally {
      if (this.#client.gone && (await this.#client.closedCleanly?.()) === true)
        await this.#unsettled.release()
      await this.#unsettled.close()
    }
  }

  async #sendNext(messagesMax: number): Promise<void> {
    const { consumeService } = this.#parts
    const { identity, member } = this.#request
    const requestId = randomId()
    const defersLast = this.#isolation.isDeferring || undefined
    let consumed: Consumed
    try {
      consumed = await consumeService.consume({
        ...identity,
        requestId,
        messagesMax,
        bytesMax: WRITE_BYTES_MAX,
        member,
        hasOthers: this.#unsettled.count > 0 || undefined,
        defersLast,
        caller: this.#caller,
        waitMs: SILENCE_MS,
        isRetry: false,
        attempt: undefined,
      })
    } catch (error) {
      throwUnlessTransient(error)
      await this.#parts.retries.pause(RETRY_MS)
      return
    }
    const { consumer, messages, skipped, receipt, leased } = consumed
    if (this.#client.gone || this.#unsettled.hasExpired) {
      consumeService.undelivered(receipt)
      return
    }
    const { hasLast, lastWaits, avoidsPrefetch, followsExpiry } = leased!
    if (lastWaits && !defersLast) this.#isolation.drain()
    if (skipped.size > 0) await this.#write(namedEvent('skipped', Object.fromEntries(skipped)))
    if (messages.count === 0) {
      if (lastWaits && defersLast) await delay(DEFERRING_POLL_MS)
      await this.#breakSilence()
      return
    }
    // A fragile job only has to start at once, which it does in an idle client. Later jobs may run beside it.
    if (hasLast && (followsExpiry || !avoidsPrefetch)) this.#isolation.hold()
    this.#unsettled.add(requestId, leased!.counts)
    const end = Buffer.from(`,"lease_ms":${consumer.leases!.leaseMs}}`)
    const events = messages.each.map((message) => Buffer.concat([message.subarray(0, -1), end]))
    await this.#write(Buffer.concat([openEvents(events), END]))
  }

  async #awaitRoom(): Promise<void> {
    const { directory, activity, members, longPoll, clock } = this.#parts
    const { identity, member } = this.#request
    const consumer: ConsumerInfo = await directory.reader(identity)
    activity.seen('consumer', consumer.id)
    // Transient errors are ignored: the member keeps its partitions while the coordinator is unavailable.
    if (member !== undefined) await members.readBy(consumer, member).catch(throwUnlessTransient)
    const caller = new CallerWatch(this.#caller, clock)
    const pauseMs = this.#isolation.pauseMs()
    const timeoutMs = Math.min(
      member === undefined ? SILENCE_MS : HEARTBEAT_MS,
      pauseMs > 0 ? pauseMs : Infinity,
    )
    await longPoll.wait(consumer, (wake) => [this.#watchRoom(wake)], { timeoutMs, caller })
    await this.#breakSilence()
  }

  #watchRoom(wake: () => void): () => void {
    // Messages may have been settled since they were counted.
    if (this.#room > 0 || this.#unsettled.hasExpired) wake()
    return this.#unsettled.watch(wake)
  }

  async #breakSilence(): Promise<void> {
    if (this.#parts.clock.monotonic() - this.#lastWriteMs >= SILENCE_MS) await this.#write(SILENCE)
  }

  async #write(events: Buffer | string): Promise<void> {
    await this.#client.write(events)
    this.#lastWriteMs = this.#parts.clock.monotonic()
  }
}

const END = Buffer.from('\n')
const EXPIRED = {
  code: 'LEASE_EXPIRED',
  message:
    'the lease of a message expired, so it is redelivered to other workers: reconnect to receive more messages',
}
