import {
  ackIdSuffix,
  expiryPartOf,
  type LeasedPart,
  type LeaseResponse,
  retryPartOf,
} from '@sluice/contracts'
import {
  deadlineOf,
  isLastDelivery,
  isSequential,
  priorityOf,
  retryDelayMs,
  type RetryOptions,
  retryOptionsOf,
  timeOfDeadline,
  withFirstDelay,
  withRetryOptions,
} from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import type { PushResult } from '../consume/consume-request.js'
import type { Pass } from '../consume/pass.js'
import { type LeasedMessage, messagesOf } from '../leases/leased-message.js'
import type { Delivery, ModeParts } from './mode.js'

/** What a job's deadline adds to its delivery. */
interface Expiry {
  /** JSON fields, each with a comma before it. */
  readonly fields: string
  readonly ackIdPart: string
  /** A retry would begin after the deadline. */
  readonly isLast: boolean
}

const NO_EXPIRY: Expiry = { fields: '', ackIdPart: '', isLast: false }

/** What a job's own options add to its delivery. */
interface OwnOptions extends Omit<Expiry, 'isLast'> {
  readonly deliveriesMax?: number | undefined
  readonly delayMs?: number
}

/** Limits the effect of a wrong clock on `pushAgeMs`. */
const PUSH_AGE_MS_MAX = 1000

const NO_OPTIONS: OwnOptions = { fields: '', ackIdPart: '' }

/**
 * Collects the messages that a consume request with `ack: each` has leased, whatever the consumer's `order` setting.
 */
export class LeasedMessages {
  /** Messages in the response, by Raft group id. */
  readonly counts = new Map<number, number>()
  /** The response has an isolated last attempt. It must get no other message, whose crash could use up that attempt. */
  hasLast = false
  /** That attempt follows an expired lease, so its job may have crashed a process. */
  followsExpiry = false
  /** A last attempt was left out, because the worker is processing other messages. */
  lastWaits = false
  /** A job that must not wait in a prefetch buffer was delivered or left out. */
  avoidsPrefetch = false
  /** A job of the response has its own delivery limit. */
  hasOwnLimit = false
  /** How long ago a leader pushed the response's jobs that have deadlines, whose remaining time counts from then. */
  pushAgeMs = 0
  readonly #parts: ModeParts
  readonly #pass: Pass
  readonly #deliveriesMax: number
  readonly #ackIdSuffix: string
  /** The jitter that all messages share, in an order where separate delays would stall or reorder them. */
  #sharedDraw: number | undefined

  constructor(parts: ModeParts, pass: Pass) {
    this.#parts = parts
    this.#pass = pass
    this.#deliveriesMax = pass.request.consumer.leases!.deliveriesMax
    this.#ackIdSuffix = ackIdSuffix(pass.request.requestId)
  }

  /** Starts to dead-letter the messages that have used up their attempts. Returns the others, and a promise of the move. */
  async receive(
    partition: PartitionInfo,
    response: LeaseResponse,
  ): Promise<{ readonly live: readonly LeasedMessage[]; readonly moved: Promise<void> }> {
    const pass = this.#pass
    const { consumer, requestId } = pass.request
    pass.reservation.fill(response.batches)
    // A partition that is asked again under the same request id repeats its count.
    if (response.skipped > 0) pass.noteSkipped(partition, response.skipped)
    const messages = await messagesOf(partition, response)
    if (response.parts.length > 0 || response.skipped > 0) pass.delivered(partition)
    if (response.lastWaits && !this.lastWaits) pass.withheld(partition)
    this.lastWaits ||= response.lastWaits
    this.avoidsPrefetch ||= response.avoidsPrefetch === true
    const dead = messages.filter(({ part }) => !this.#isLive(part))
    const live = messages.filter(({ part }) => this.#isLive(part))
    return {
      live: live.length > 1 && (consumer.leases!.order ?? 'any') === 'any' ? byPriority(live) : live,
      moved: this.#parts.deadLetters.move(consumer, requestId, dead),
    }
  }

  addAll(messages: readonly LeasedMessage[]): Promise<void> | undefined {
    return this.#pass.addAll(messages, (message) => this.add(message))
  }

  /** @param fields further JSON fields, each with a comma before it */
  add({ partition, part, record, logEpoch }: LeasedMessage, fields = ''): void {
    const { deliveries } = part
    const own = this.#optionsOf(record, deliveries)
    const expiry =
      part.respondedAt === undefined ? NO_EXPIRY : this.#expiryOf(record, deliveries, part.respondedAt, own)
    const ackId = `${partition.number}.${record.offset}.${deliveries}.${this.#ackIdSuffix}${expiry.ackIdPart}${own.ackIdPart}`
    const isLast = this.#runsAlone(part)
    const last = isLast ? ',"last_attempt":true' : ''
    const flags = part.followsExpiry === undefined ? last : `${last},"previous_lease_expired":true`
    const stalls = part.stallsLeft === undefined ? '' : `,"stalls_left":${part.stallsLeft}`
    const epoch = logEpoch === undefined ? '' : `,"log_epoch":${logEpoch}`
    // The client library asks for a binary body, and derives these fields itself.
    const derived =
      this.#pass.request.isBinary === true
        ? ''
        : `,"job_id":"${partition.name}:${record.offset}:${record.timestamp}"${deliveries < (own.deliveriesMax ?? this.#deliveriesMax) && !expiry.isLast ? '' : ',"is_last_attempt":true'}`
    this.#pass.add(
      partition,
      record,
      `${fields}${epoch}${expiry.fields}${own.fields}${stalls}${derived},"ack_id":"${ackId}","delivery_count":${deliveries}${flags}`,
    )
    this.counts.set(partition.groupId, (this.counts.get(partition.groupId) ?? 0) + 1)
    this.hasLast ||= isLast
    if (isLast) this.followsExpiry = part.followsExpiry === true
  }

  /**
   * Adds the messages that brokers pushed to the request's subscription. Several brokers may have used the same credit,
   * so a partition's messages are left out if they no longer fit into the response.
   * @returns the Raft group ids of the partitions that may hold leases for messages that are not in the response
   */
  async addPushed({ leased, inDoubt, terms }: PushResult): Promise<ReadonlySet<number>> {
    const { consumer } = this.#pass.request
    const isCurrent = consumer.leases === terms && consumer.isPaused !== true
    const leftOut = new Set(inDoubt)
    for (const [raftGroupId, response] of leased) {
      const partition = this.#parts.directory
        .partitions(consumer.topic)
        .find((one) => one.groupId === raftGroupId)
      if (partition === undefined || !isCurrent || !this.#fits(response)) leftOut.add(raftGroupId)
      else {
        this.#notePushAge(response)
        await this.addAll((await this.receive(partition, response)).live)
      }
    }
    return leftOut
  }

  #notePushAge({ parts }: LeaseResponse): void {
    for (const { respondedAt } of parts) {
      if (respondedAt === undefined) continue
      const ageMs = Math.min(Math.ceil(this.#parts.clock.now() - respondedAt), PUSH_AGE_MS_MAX)
      this.pushAgeMs = Math.max(this.pushAgeMs, ageMs)
    }
  }

  /** Draws the retry delay in advance, so that the worker can tell whether an attempt would follow. */
  #expiryOf(record: LeasedMessage['record'], deliveries: number, now: number, own: OwnOptions): Expiry {
    const stored = deadlineOf(record)
    if (stored === undefined) return NO_EXPIRY
    const { clock } = this.#parts
    const deadline = Math.max(timeOfDeadline(stored, clock), 0)
    // A duration, because the worker's clock may be wrong.
    const leftMs = Math.max(deadline - now, 0)
    const delayMs = own.delayMs ?? this.#drawDelay(deliveries)
    return {
      fields: `,"expires_in_ms":${leftMs},"retry_delay_ms":${delayMs}`,
      ackIdPart: expiryPartOf({ deadline: Math.ceil(deadline), retryDelayMs: delayMs }),
      isLast: delayMs >= leftMs,
    }
  }

  #optionsOf(record: LeasedMessage['record'], deliveries: number): OwnOptions {
    if (record.headers.length === 0) return NO_OPTIONS
    const priority = priorityOf(record)
    const fields = priority === 0 ? '' : `,"priority":${priority}`
    const options = retryOptionsOf(record)
    if (options === undefined) return priority === 0 ? NO_OPTIONS : { fields, ackIdPart: '' }
    const { deliveriesMax } = options
    const delayMs = this.#drawDelay(deliveries, options)
    this.hasOwnLimit ||= deliveriesMax !== undefined
    const limit = deliveriesMax === undefined ? '' : `,"max_deliveries":${deliveriesMax}`
    const { retryDelayMs: ownDelayMs } = withFirstDelay(options, this.#pass.request.consumer.leases!.retry)
    return {
      fields: `${fields}${limit}${ownDelayMs === undefined ? '' : ',"has_own_delay":true'}`,
      ackIdPart: retryPartOf({ deliveriesMax: deliveriesMax ?? 0, delayMs }),
      deliveriesMax,
      delayMs,
    }
  }

  #drawDelay(deliveries: number, options?: RetryOptions): number {
    const { random } = this.#parts
    const { leases, givenKeys } = this.#pass.request.consumer
    const terms = withRetryOptions(leases!, options, givenKeys)
    const jitter = isSequential(terms) ? { next: () => (this.#sharedDraw ??= random.next()) } : random
    return retryDelayMs(terms.retry, deliveries, jitter)
  }

  #isLive({ deliveries, runsAlone }: LeasedPart): boolean {
    return deliveries <= this.#deliveriesMax || runsAlone !== undefined
  }

  #runsAlone({ deliveries, isShared, runsAlone }: LeasedPart): boolean {
    return runsAlone ?? (isShared !== true && isLastDelivery(deliveries, this.#deliveriesMax))
  }

  #fits({ parts, batches }: LeaseResponse): boolean {
    const pass = this.#pass
    if (pass.messages.count === 0) return true
    const live = parts.filter((part) => this.#isLive(part))
    return (
      !this.hasLast &&
      !live.some((part) => this.#runsAlone(part)) &&
      live.reduce((sum, { from, to }) => sum + to - from, 0) <= pass.room &&
      batches.reduce((sum, { length }) => sum + length, 0) <= pass.bytesLeft
    )
  }

  /** Ends the pass, and requeues what partitions may have leased in lost responses. */
  finish(): Delivery {
    const { requeues, directory, members, watch } = this.#parts
    const { consumer, member } = this.#pass.request
    const lost = this.#pass.receipt(this.#pass.inDoubt)
    if (lost !== undefined) requeues.addDelivery(lost)
    return {
      receipt: this.#pass.receipt(),
      leased: this,
      watch: (wake) => [
        ...directory
          .partitions(consumer.topic)
          .filter(member === undefined ? () => true : members.lastReadBy(consumer, member))
          .map(({ groupId }) => watch.onLeasable(groupId, consumer, wake)),
        ...(member === undefined ? [] : [members.watch(consumer, member, wake)]),
      ],
    }
  }
}

/** A leader returns its messages in offset order, which equal priorities keep. */
function byPriority(messages: readonly LeasedMessage[]): readonly LeasedMessage[] {
  if (messages.every(({ record }) => record.headers.length === 0 || priorityOf(record) === 0)) return messages
  return messages
    .map((message) => ({ message, priority: priorityOf(message.record) }))
    .sort((a, b) => b.priority - a.priority)
    .map(({ message }) => message)
}
