import { type Arrival, type ArrivalsResponse, TIME_ORDERED_DEAD_MAX } from '@sluice/contracts'
import { isLastDelivery } from '@sluice/domain'
import { systemClock } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import { type Pass, tooLate } from '../consume/pass.js'
import type { LeasedMessage } from '../leases/leased-message.js'
import { rangesOf } from '../leases/offset-ranges.js'
import { contend } from './contention.js'
import { LeasedMessages } from './leased-messages.js'
import type { Mode, ModeParts } from './mode.js'
import { ReorderingWindow } from './reordering-window.js'

interface Candidate extends Arrival {
  readonly partition: PartitionInfo
  readonly handling: NonNullable<ArrivalsResponse['handlings']>[number]['handling']
}

/** The timeout for a partition that has failed recently. */
const SUSPECT_MS = 200
/** Arrival times are corrected if a leader's clock differs from this process's by more than this. */
const SKEW_MS = 100
/** The approximate size of a message's JSON fields, without its content. */
const OVERHEAD_BYTES = 100
/** While messages are held, the partitions are queried at least this often, because a redelivery may be due. */
const HELD_MS_MAX = 1000

/**
 * Serves a consumer with `ack: each` and `order: time`. It lists the available messages of every partition, chooses
 * among them in timestamp order, and leases the chosen ones. A partition that does not respond in time is skipped, and
 * its messages are delivered late.
 */
export const timeOrdered: Mode = async (parts, pass) => {
  const messages = new LeasedMessages(parts, pass)
  const merge = new Merge(parts, pass, messages)
  await pass.visitAll(async (partitions) => {
    // If other workers leased all the chosen messages first, there may be more after them.
    const take = async (): Promise<boolean> =>
      (await merge.takeNext(partitions)) === 'done' || pass.failure !== undefined
    await contend(pass.request.consumer.id, take, async () => {
      while (!pass.isOver) if (await take()) return
      if (pass.timeLeftMs <= 0) pass.stop(tooLate(partitions[0]!))
    })
  })
  const delivery = messages.finish()
  const heldMs = merge.waitMs
  if (heldMs === undefined || heldMs === 0) return delivery
  const watch = (wake: () => void): readonly (() => void)[] => {
    const timer = systemClock.setTimeout(wake, Math.min(heldMs, HELD_MS_MAX))
    return [() => systemClock.clearTimeout(timer)]
  }
  return { ...delivery, heldMs, watch }
}

class Merge {
  /** See `ReorderingWindow.waitMs`. */
  waitMs: number | undefined
  readonly #parts: ModeParts
  readonly #pass: Pass
  readonly #messages: LeasedMessages
  readonly #terms: { readonly leaseMs: number; readonly deliveriesMax: number; readonly windowMs: number }

  constructor(parts: ModeParts, pass: Pass, messages: LeasedMessages) {
    const { leaseMs, deliveriesMax, windowMs } = pass.request.consumer.leases!
    this.#parts = parts
    this.#pass = pass
    this.#messages = messages
    this.#terms = { leaseMs, deliveriesMax, windowMs: windowMs! }
  }

  async takeNext(partitions: readonly PartitionInfo[]): Promise<'done' | 'taken'> {
    const candidates: Candidate[] = []
    let completeTo = Number.MAX_SAFE_INTEGER
    let newest = 0
    const responses = await Promise.all(
      partitions.map((partition) =>
        this.#pass.ask(partition, () => this.#arrivals(partition), { delivers: false }),
      ),
    )
    for (const [i, response] of responses.entries()) {
      if (response === undefined) continue
      const partition = partitions[i]!
      const handlings = new Map(response.handlings?.map(({ offset, handling }) => [offset, handling]))
      for (const arrival of response.arrivals)
        candidates.push({
          ...arrival,
          partition,
          handling: handlings.get(arrival.offset) ?? this.#handlingOf(arrival),
        })
      completeTo = Math.min(completeTo, response.completeTo)
      newest = Math.max(newest, response.newest)
    }
    const chosen = this.#choose(candidates, completeTo)
    const skipping = partitions.filter((_partition, i) => responses[i]?.hasSkipped === true)
    if (chosen.length === 0 && skipping.length === 0) return 'done'
    const { live, count } = await this.#lease(chosen, skipping, newest)
    await this.#pass.addAll(chosen, ({ partition, offset, time }) => {
      // Another worker may have leased it meanwhile.
      const message = live.get(`${partition.groupId}/${offset}`)
      if (message === undefined) return
      if (time < newest) this.#parts.counts.lateMessages++
      this.#messages.add(message, time < newest ? ',"late":true' : '')
      newest = Math.max(newest, time)
    })
    return count === 0 && this.#pass.skipped.size === 0 ? 'taken' : 'done'
  }

  async #arrivals(partition: PartitionInfo): Promise<ArrivalsResponse> {
    const { groupId } = partition
    const { leaseClient, suspects, limits, clock } = this.#parts
    const pass = this.#pass
    const { messagesMax, isRetry, sharesLast = false } = pass.request
    const { windowMs } = this.#terms
    const isFiltered = pass.request.consumer.leases!.filter !== undefined
    // Waiting for up to one window costs nothing, because messages are held for that long anyway.
    const timeoutMs = suspects.has(groupId) ? SUSPECT_MS : Math.max(limits.partitionTimeoutMs, windowMs)
    const sentAt = clock.now()
    const began = clock.monotonic()
    const response = await leaseClient.arrivals(
      groupId,
      { ...pass.identity, messagesMax, isRetry, windowMs, sharesLast, isFiltered },
      pass.within(Math.min(timeoutMs, pass.timeLeftMs)),
    )
    if (response.completeTo === 0) {
      if (pass.isOver) throw tooLate(partition)
      return this.#arrivals(partition)
    }
    const halfMs = (clock.monotonic() - began) / 2
    const skewMs = Math.round(response.now - sentAt - halfMs)
    return Math.abs(skewMs) > halfMs + SKEW_MS ? shifted(response, skewMs) : response
  }

  #handlingOf({ deliveries, isShared }: Arrival): Candidate['handling'] {
    const { deliveriesMax } = this.#terms
    if (deliveries >= deliveriesMax) return 'dead'
    return isShared !== true && isLastDelivery(deliveries + 1, deliveriesMax) ? 'alone' : 'together'
  }

  #choose(candidates: readonly Candidate[], completeTo: number): readonly Candidate[] {
    const { windowMs } = this.#terms
    const window = new ReorderingWindow({ windowMs, messages: candidates, completeTo })
    const chosen: Candidate[] = []
    let liveCount = 0
    let deadCount = 0
    let { bytesLeft } = this.#pass
    const { hasOthers = false, startsAtOnce = false } = this.#pass.request
    while (liveCount < this.#pass.room && deadCount < TIME_ORDERED_DEAD_MAX && bytesLeft > 0) {
      const next = window.next()
      if (next === undefined) break
      const { handling, size } = next
      if (chosen.length > 0 && size > bytesLeft) break
      const isLast = handling === 'alone' || (handling === 'at-once' && !startsAtOnce)
      this.#messages.avoidsPrefetch ||= handling === 'at-once'
      if (isLast && (liveCount > 0 || hasOthers)) {
        this.#messages.lastWaits = true
        break
      }
      chosen.push(next)
      if (handling === 'dead') deadCount++
      else liveCount++
      bytesLeft -= size + OVERHEAD_BYTES
      if (isLast) break
    }
    this.waitMs = window.waitMs
    return chosen
  }

  /**
   * @param skipping partitions that get a request even without chosen messages, so that they report deleted ones
   * @returns the worker's messages by Raft group id and offset, and the number of leased ranges, with dead letters
   */
  async #lease(
    chosen: readonly Candidate[],
    skipping: readonly PartitionInfo[],
    newestBefore: number,
  ): Promise<{ readonly live: ReadonlyMap<string, LeasedMessage>; readonly count: number }> {
    const pass = this.#pass
    const { leaseMs, deliveriesMax } = this.#terms
    const asked = [...chosen.map(({ partition }) => partition), ...skipping]
    const offsets = new Map(asked.map((partition) => [partition, [] as number[]]))
    for (const { partition, offset } of chosen) offsets.get(partition)!.push(offset)
    const { sharesLast = false, worker, startsAtOnce, consumer } = pass.request
    const isAlone =
      pass.request.hasOthers !== true && chosen.filter(({ handling }) => handling !== 'dead').length === 1
    const newest = chosen.reduce((max, { time }) => Math.max(max, time), newestBefore)
    const live = new Map<string, LeasedMessage>()
    let count = 0
    const lease = async (partition: PartitionInfo): Promise<void> => {
      const ranges = rangesOf(offsets.get(partition)!)
      const request = {
        ...pass.identity,
        ranges,
        newest,
        isAlone,
        sharesLast,
        startsAtOnce,
        stallsMax: consumer.leases!.stallsMax,
        worker,
        leaseMs,
        deliveriesMax,
      }
      const response = await this.#parts.leaseClient.leaseChosen(
        partition.groupId,
        request,
        pass.within(pass.timeLeftMs),
      )
      count += response.parts.length
      for (const message of (await this.#messages.receive(partition, response)).live)
        live.set(`${partition.groupId}/${message.record.offset}`, message)
    }
    await Promise.all(
      Array.from(offsets.keys(), (one) => pass.ask(one, () => lease(one), { delivers: true })),
    )
    return { live, count }
  }
}

/**
 * Converts the arrival times in a partition leader's response to this process's clock. Otherwise a leader with a slow
 * clock would hold back the messages of all other partitions.
 */
function shifted(response: ArrivalsResponse, skewMs: number): ArrivalsResponse {
  const arrivals = response.arrivals.map((one) => ({ ...one, appendedAt: one.appendedAt - skewMs }))
  return { ...response, arrivals, completeTo: response.completeTo - skewMs }
}
