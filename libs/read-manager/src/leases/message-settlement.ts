import type { ActivityReporter, LeaseClient } from '@sluice/broker-client'
import {
  ackIdOf,
  type ConsumerRequest,
  type DeliveredMessage,
  type ExtendRequest,
  type LeasedRange,
  type NackRequest,
  type ReleaseMessagesRequest,
  retryPartOf,
  type SettleMessagesRequest,
  type Settlement,
  type SettleResponse,
} from '@sluice/contracts'
import { BrokerError, isSequential, type LeaseTerms, retryDelayMs } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import type { ConsumerInfo, PartitionInfo } from '@sluice/metadata'
import type { DeliveryCounts } from '../consume/delivery-counts.js'
import type { ConsumerDirectory } from '../consumer-directory.js'
import type { DeadLetterSweep } from './dead-letter-sweep.js'
import type { MemberPartitions } from './member-partitions.js'

interface SettlementParts {
  readonly directory: ConsumerDirectory
  readonly leaseClient: Pick<LeaseClient, 'settle' | 'extend' | 'nackExpiring' | 'fail'>
  readonly activity: Pick<ActivityReporter, 'seen'>
  readonly random: Random
  readonly timeoutMs: number
  readonly counts: Pick<DeliveryCounts, 'settled'>
  readonly members: Pick<MemberPartitions, 'readBy'>
  readonly sweep: Pick<DeadLetterSweep, 'collect'>
}

export interface SettlementReport {
  /** The nacked messages that get no further attempt. */
  readonly final: readonly DeliveredMessage[]
  /** The messages whose outcome was decided before the request. */
  readonly finished: readonly DeliveredMessage[]
}

const ACK: Settlement = { kind: 'acknowledge' }
const DEFERRABLE_ACK: Settlement = { kind: 'acknowledge', mayWait: true }
/** The error that is recorded for a nack without one, so that a dead letter can tell it from an expired lease. */
const NACKED = 'A worker nacked the message without giving an error.'
/** More concurrent requests to partitions would overload the connections that all clients share. */
const SHARES_AT_ONCE = 256
/** Many workers fail at once in an outage, so their nacks with jitter share a limit. Each can still send a few requests. */
const JITTERED_AT_ONCE = { total: 1024, min: 4 }
/** How long a final nack waits for its dead letter, before the job fails without it. */
const MOVE_WAIT_MS = 2000

/**
 * Acks, nacks, releases and extends leased messages. Each method throws LEASE_EXPIRED with the messages that the worker no
 * longer holds, and takes effect for the others. An extension also throws it for cancelled jobs, although it extends their
 * leases, because workers that do not read `cancelled` must stop too.
 */
export class MessageSettlement {
  readonly #parts: SettlementParts
  #inFlightCount = 0

  constructor(parts: SettlementParts) {
    this.#parts = parts
  }

  async ack(request: SettleMessagesRequest): Promise<SettlementReport> {
    const { consumer } = await this.#leased(request)
    const { logEpoch } = request
    const isRemembered = logEpoch !== undefined
    if (request.discards === true) {
      const settlement = {
        kind: 'acknowledge',
        discardsCompleted: true,
        ...(isRemembered && { logEpoch }),
      } as const
      return this.#settle(consumer, request, () => settlement)
    }
    const plain = request.mayWait ? DEFERRABLE_ACK : ACK
    return this.#settle(consumer, request, () => (isRemembered ? { kind: 'acknowledge', logEpoch } : plain))
  }

  /** A message on its last attempt goes to the dead-letter topic without a backoff, and its job is `failed` when this resolves. */
  async nack(request: NackRequest): Promise<SettlementReport> {
    const { consumer, terms } = await this.#leased(request)
    const { delayMs, stack, isDeadLetter } = request
    const error = request.error === '' ? NACKED : request.error
    const settlementOf: SettlementOf = ({ deliveries, expiry, retry }) => {
      const deliveriesMax =
        retry === undefined || retry.deliveriesMax === 0 ? terms.deliveriesMax : retry.deliveriesMax
      if (isDeadLetter || deliveries >= deliveriesMax) return { kind: 'reject', error, stack }
      const afterMs =
        delayMs ??
        retry?.delayMs ??
        expiry?.retryDelayMs ??
        retryDelayMs(terms.retry, deliveries, this.#parts.random)
      return expiry === undefined ? { kind: 'nack', afterMs, error } : { kind: 'nack', afterMs, error, stack }
    }
    const hasJitter = delayMs === undefined && terms.retry.jitter && !isSequential(terms)
    return this.#settle(consumer, request, settlementOf, hasJitter)
  }

  async release(request: ReleaseMessagesRequest): Promise<void> {
    const { consumer } = await this.#leased(request)
    const { delayMs: afterMs } = request
    await this.#settle(consumer, request, () =>
      afterMs > 0 ? { kind: 'postpone', afterMs } : { kind: 'release' },
    )
  }

  async extend(request: ExtendRequest): Promise<void> {
    const { consumer, terms } = await this.#leased(request)
    // An extension also counts as the member's heartbeat, so a busy member keeps its partitions.
    if (request.member !== undefined) await this.#parts.members.readBy(consumer, request.member)
    await this.#settle(consumer, request, () => ({
      kind: 'extend',
      forMs: request.leaseMs ?? terms.leaseMs,
    }))
  }

  async #leased(
    request: ConsumerRequest,
  ): Promise<{ readonly consumer: ConsumerInfo; readonly terms: LeaseTerms }> {
    const consumer = await this.#parts.directory.consumer(request)
    this.#parts.activity.seen('consumer', consumer.id)
    if (consumer.leases === undefined)
      throw new BrokerError(
        'INVALID_REQUEST',
        `consumer ${consumer.id} is registered with "ack": "${consumer.ack}"; ack_ids requires "ack": "each"`,
        { field: 'ack_ids' },
      )
    return { consumer, terms: consumer.leases }
  }

  /** Sends one request per partition, and for a nack one per backoff, which depends on the delivery count and the jitter. */
  async #settle(
    consumer: ConsumerInfo,
    request: SettledMessages,
    settlementOf: SettlementOf,
    hasJitter = false,
  ): Promise<SettlementReport> {
    const { messages } = request
    if (messages.length === 1 && !hasJitter) {
      const message = messages[0]!
      const partition = await this.#parts.directory.partition(consumer.topic, message.partition)
      const share = { partition, settlement: settlementOf(message), messages: [message] }
      return reportOf([await this.#settleShare(consumer, withValues(share, request))], consumer.topic, 1)
    }
    const shares = new Map<string, Share>()
    // Every partition is looked up before anything is changed.
    for (const run of runsOf(messages)) {
      const { partition, deliveries, expiry, retry } = run[0]!
      const key = `${partition}/${deliveries}/${expiry?.retryDelayMs ?? ''}${retry ? retryPartOf(retry) : ''}`
      let share = shares.get(key)
      if (share === undefined) {
        const settlement = settlementOf(run[0]!)
        // Values are sent by offset, so those of an expired and a current delivery must not share a request.
        const hasValues = (request.results ?? request.progress) !== undefined
        const delay =
          settlement.kind === 'nack' && (expiry ?? retry) !== undefined
            ? `${settlement.afterMs}:${expiry !== undefined}`
            : ''
        const commonKey =
          settlement.kind === 'nack' || hasValues ? `${partition}:${deliveries}:${delay}` : String(partition)
        share = shares.get(commonKey) ?? {
          partition: await this.#parts.directory.partition(consumer.topic, partition),
          settlement,
          messages: [],
        }
        shares.set(key, share).set(commonKey, share)
      }
      for (const message of run) share.messages.push(message)
    }
    const results: Settled[] = []
    const whole = [...new Set(shares.values())]
    const left = hasJitter ? whole.flatMap((share) => splitByDelay(share, settlementOf)) : whole
    while (left.length > 0) {
      const { total, min } = JITTERED_AT_ONCE
      const room = hasJitter ? Math.max(total - this.#inFlightCount, min) : Infinity
      const settling = left
        .splice(0, Math.min(room, SHARES_AT_ONCE))
        .map((share) => this.#settleShare(consumer, withValues(share, request)))
      this.#inFlightCount += settling.length
      try {
        results.push(...(await Promise.all(settling)))
      } finally {
        this.#inFlightCount -= settling.length
      }
    }
    return reportOf(results, consumer.topic, messages.length)
  }

  async #settleShare({ id: consumerId }: ConsumerInfo, share: Share): Promise<Settled> {
    const { settlement, messages } = share
    const result = await this.#send(consumerId, share)
    this.#parts.counts.settled[settlement.kind] += messages.length - result.lost.length
    return result
  }

  async #send(consumerId: number, share: Share): Promise<Settled> {
    const { leaseClient, timeoutMs } = this.#parts
    const { partition, settlement, messages } = share
    const request = { consumerId, settlement, messages: rangesOf(messages) }
    if (settlement.kind === 'extend') {
      const { rejected, cancelled } = await leaseClient.extend(partition.groupId, request, { timeoutMs })
      return { ...PLAIN, lost: messagesIn(rejected, messages), cancelled: messagesIn(cancelled, messages) }
    }
    if (settlement.kind === 'nack' && 'stack' in settlement) {
      const deadlines = messages.map(({ offset, expiry }) => ({ offset, at: expiry!.deadline }))
      const nack = { ...settlement, consumerId, messages: request.messages, deadlines, listsFinished: true }
      const response = await leaseClient.nackExpiring(partition.groupId, nack, { timeoutMs })
      const offsets = new Set(response.late)
      const final = messages.filter(({ offset }) => offsets.has(offset))
      return this.#confirmFinal(partition, consumerId, { ...settledOf(response, messages), final })
    }
    const call = { consumerId, settlement, messages: request.messages, listsFinished: true }
    const settled = settledOf(await leaseClient.settle(partition.groupId, call, { timeoutMs }), messages)
    if (settlement.kind !== 'reject') return settled
    return this.#confirmFinal(partition, consumerId, { ...settled, final: messages })
  }

  /** Resolves once the jobs of a nack's `final` messages are `failed`, unless they wait for their deadline. */
  async #confirmFinal(partition: PartitionInfo, consumerId: number, nacked: Settled): Promise<Settled> {
    const { lost, final, finished } = nacked
    const dead = final.length === 0 ? [] : await this.#fail(partition, consumerId, rangesOf(final))
    // A repeated nack is rejected once the move has begun, although its job fails.
    const failed = new Set(messagesIn(dead, final))
    return {
      ...nacked,
      lost: lost.filter((message) => !failed.has(message)),
      finished: [...finished, ...lost.filter((message) => failed.has(message))],
    }
  }

  /** Resolves once the rejected jobs are `failed`, with those that were on their way to the dead-letter topic, or parked. */
  #fail(
    { groupId }: PartitionInfo,
    consumerId: number,
    messages: readonly LeasedRange[],
  ): Promise<readonly LeasedRange[]> {
    const { leaseClient, sweep, timeoutMs } = this.#parts
    sweep.collect({ groupId, consumerId })
    return leaseClient.fail(groupId, { consumerId, messages, waitMs: MOVE_WAIT_MS }, { timeoutMs })
  }
}

interface Settled extends SettlementReport {
  /** The worker no longer holds their leases. */
  readonly lost: readonly DeliveredMessage[]
  /** The worker holds their leases, but their jobs are cancelled. */
  readonly cancelled: readonly DeliveredMessage[]
}

const PLAIN: Settled = { lost: [], cancelled: [], final: [], finished: [] }

function settledOf(
  { rejected, finished = [] }: SettleResponse,
  messages: readonly DeliveredMessage[],
): Settled {
  if (rejected.length === 0 && finished.length === 0) return PLAIN
  return { ...PLAIN, lost: messagesIn(rejected, messages), finished: messagesIn(finished, messages) }
}

/** @throws BrokerError LEASE_EXPIRED */
function reportOf(results: readonly Settled[], topic: string, count: number): SettlementReport {
  if (results.every((result) => result === PLAIN)) return PLAIN
  if (results.some(({ lost, cancelled }) => lost.length + cancelled.length > 0))
    throw leaseExpired(results, topic, count)
  const final = results.flatMap((result) => result.final)
  return { final, finished: [...new Set(results.flatMap(({ finished }) => finished))] }
}

function leaseExpired(rejections: readonly Settled[], topic: string, count: number): BrokerError {
  const lost = rejections.flatMap((rejection) => rejection.lost).map(ackIdOf)
  const cancelled = rejections.flatMap((rejection) => rejection.cancelled).map(ackIdOf)
  const ofAll = `of ${count} messages in topic ${topic}`
  return new BrokerError(
    'LEASE_EXPIRED',
    lost.length > 0
      ? `the leases of ${lost.length} ${ofAll} are no longer held by this worker, usually because they expired; the first ack id is ${lost[0]}`
      : `the jobs of ${cancelled.length} ${ofAll} were cancelled: stop them, and then release them; the first ack id is ${cancelled[0]}`,
    {
      field: 'ack_ids',
      ackIds: [...lost, ...cancelled],
      cancelled: cancelled.length > 0 ? cancelled : undefined,
      outcome: lost.length === count ? 'no' : 'unknown',
    },
  )
}

/** The nack of a job with a deadline has a stack, because the job may expire before its next attempt. */
type SettlementOf = (
  message: DeliveredMessage,
) => Settlement | (Extract<Settlement, { kind: 'nack' }> & { readonly stack: string })

/** Messages of one partition that get the same settlement. */
interface Share {
  readonly partition: PartitionInfo
  readonly settlement: ReturnType<SettlementOf>
  readonly messages: DeliveredMessage[]
}

type SettledMessages = Pick<ExtendRequest, 'messages' | 'results' | 'progress'>

/** Adds the results or the progress of a share's messages to its settlement. */
function withValues(share: Share, { results, progress }: SettledMessages): Share {
  const { settlement, messages } = share
  if (settlement.kind === 'acknowledge' && results !== undefined) {
    const values = messages.map((message) => ({ offset: message.offset, ...results.get(message)! }))
    return { ...share, settlement: { ...settlement, results: values } }
  }
  if (settlement.kind !== 'extend' || progress === undefined) return share
  const values = messages
    .filter((message) => progress.has(message))
    .map((message) => ({ offset: message.offset, text: progress.get(message)! }))
  return { ...share, settlement: { ...settlement, progress: values } }
}

/** Draws a delay for each message of a nack. The log stores the resulting times, so replicas draw nothing. */
function splitByDelay(share: Share, settlementOf: SettlementOf): readonly Share[] {
  const byDelay = new Map<number, Share>()
  for (const message of share.messages) {
    const settlement = settlementOf(message)
    if (settlement.kind !== 'nack') return [share]
    const part = byDelay.get(settlement.afterMs) ?? { partition: share.partition, settlement, messages: [] }
    byDelay.set(settlement.afterMs, part)
    part.messages.push(message)
  }
  return [...byDelay.values()]
}

/** Splits messages wherever the partition, the delivery count or the announced retry delay or limit changes. */
function runsOf(messages: readonly DeliveredMessage[]): readonly (readonly DeliveredMessage[])[] {
  const runs: DeliveredMessage[][] = []
  let run: DeliveredMessage[] = []
  for (const message of messages) {
    const first = run[0]
    if (
      first?.partition === message.partition &&
      first.deliveries === message.deliveries &&
      first.expiry?.retryDelayMs === message.expiry?.retryDelayMs &&
      first.retry?.delayMs === message.retry?.delayMs &&
      first.retry?.deliveriesMax === message.retry?.deliveriesMax
    )
      run.push(message)
    else runs.push((run = [message]))
  }
  return runs
}

function messagesIn(
  ranges: readonly LeasedRange[],
  messages: readonly DeliveredMessage[],
): readonly DeliveredMessage[] {
  if (ranges.length === 0) return []
  const included = new Set<string>()
  for (const { requestId, from, to } of ranges)
    for (let offset = from; offset < to; offset++) included.add(`${requestId}/${offset}`)
  return messages.filter(({ requestId, offset }) => included.has(`${requestId}/${offset}`))
}

/** Merges consecutive offsets that were leased by the same request into ranges. */
function rangesOf(messages: readonly DeliveredMessage[]): readonly LeasedRange[] {
  const ranges: { requestId: string; from: number; to: number }[] = []
  for (const { offset, requestId } of messages.toSorted((a, b) => a.offset - b.offset)) {
    const last = ranges.at(-1)
    if (last?.requestId === requestId && last.to === offset) last.to++
    else if (last?.requestId !== requestId || last.to !== offset + 1)
      ranges.push({ requestId, from: offset, to: offset + 1 })
  }
  return ranges
}
