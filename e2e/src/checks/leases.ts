import { topicOf } from './copies.js'
import { groupBy } from '../harness/grouping.js'
import {
  type Contents,
  type History,
  type LeasedDelivery,
  type LeasedHistory,
  placeOf,
  type SentMessage,
  type Settlement,
  type Violation,
} from '../workload/history.js'
import { checkJobs } from './jobs.js'
import type { FaultSpan } from './produce-gap.js'

const SHOWN_MAX = 5
/** The tolerance between the clocks of two processes on one machine. */
const CLOCK_MS = 50
/** How long after recovery the processes may take to notice that their clock was corrected. */
const CLOCKS_NOTICED_MS = 1000

/**
 * Checks the guarantees of leased delivery:
 * - Every message is eventually acknowledged, dead-lettered or cancelled.
 * - A request that starts after a successful ack never receives that message.
 * - A message is leased to one worker at a time, unless a clock jumps.
 * - A job gets no more attempts than its own limit.
 * - With key order, a message is delivered only after the previous message with its key is finished.
 */
export function checkLeases(
  { leased, sent }: Pick<History, 'leased' | 'sent'>,
  contents: Contents,
  spans: readonly FaultSpan[],
): readonly Violation[] {
  const jumps = spans.filter(({ name }) => name.includes('clock'))
  return leased.flatMap((consumer) => {
    const messages = groupBy(consumer.deliveries, placeOf)
    const dead = valuesOf(consumer.deadLetterTopic, contents)
    return [
      ...summed('lease-lost', consumer, lost(consumer, messages, dead, contents)),
      ...summed('lease-after-acknowledgement', consumer, afterAcknowledgement(messages)),
      ...summed('lease-shared', consumer, shared(consumer, messages, jumps)),
      ...summed('lease-attempts', consumer, beyondLimit(consumer)),
      ...(consumer.order === 'key'
        ? summed('lease-key-order', consumer, disorder(consumer, { sent, messages, dead }))
        : []),
      ...checkJobsOf(consumer, { sent, dead, jumps }),
    ]
  })
}

type Deliveries = ReadonlyMap<string, readonly LeasedDelivery[]>

function checkJobsOf(
  consumer: LeasedHistory,
  {
    sent,
    dead,
    jumps,
  }: {
    readonly sent: readonly SentMessage[]
    readonly dead: ReadonlySet<string>
    readonly jumps: readonly FaultSpan[]
  },
): readonly Violation[] {
  const { jobs, deliveries, leaseMs, keyConcurrency } = consumer
  if (jobs === undefined) return []
  const keys = new Map(sent.map(({ value, key }) => [value, key]))
  const leases = deliveries.map((delivery) => {
    const { partition, value, askedMs, atMs, settlements } = delivery
    const settledMs = settlements.find(({ kind }) => kind !== 'extended')?.startedMs ?? Infinity
    const untilMs = Math.min(settledMs, askedMs + leaseMs - CLOCK_MS)
    const heldUntilMs = hasJump(jumps, askedMs, untilMs) ? 0 : untilMs
    return { job: placeOf(delivery), key: `${partition} ${keys.get(value)}`, askedMs, atMs, heldUntilMs }
  })
  const completions = deliveries.flatMap((delivery) => {
    const atMs = acknowledgementOf(delivery)?.startedMs
    return atMs === undefined ? [] : { job: placeOf(delivery), result: delivery.ackId, atMs }
  })
  const deadLetters = new Set(
    sent.flatMap(({ value, acknowledged }) => (acknowledged && dead.has(value) ? placeOf(acknowledged) : [])),
  )
  const found = [...checkJobs({ ...jobs, leases, completions, deadLetters, keyConcurrency })]
  return [...groupBy(found, ({ check }) => check)].flatMap(([check, own]) =>
    summed(
      check,
      consumer,
      own.map(({ detail }) => detail),
    ),
  )
}

function hasJump(jumps: readonly FaultSpan[], fromMs: number, untilMs: number): boolean {
  return jumps.some((jump) => jump.fromMs <= untilMs && fromMs <= jump.wholeMs + CLOCKS_NOTICED_MS)
}

function valuesOf(topic: string, { read }: Contents): ReadonlySet<string> {
  const values = new Set<string>()
  for (const [partition, stored] of read)
    if (topicOf(partition) === topic) for (const { value } of stored) values.add(value)
  return values
}

function lost(
  { topic, jobs }: LeasedHistory,
  messages: Deliveries,
  dead: ReadonlySet<string>,
  { read }: Contents,
): readonly string[] {
  const cancelled = new Set(jobs?.reports.filter(({ state }) => state === 'cancelled').map(({ job }) => job))
  const found: string[] = []
  for (const [partition, stored] of read) {
    if (topicOf(partition) !== topic) continue
    for (const { offset, value } of stored) {
      const place = placeOf({ partition, offset })
      if (cancelled.has(place)) continue
      const deliveries = messages.get(place) ?? []
      if (dead.has(value) || deliveries.some((one) => acknowledgementOf(one)?.done === true)) continue
      const last = deliveries.at(-1)
      const how = last === undefined ? 'never delivered' : `last delivered ${described(last)}`
      found.push(`${place} was neither acknowledged nor dead-lettered; ${how}`)
    }
  }
  return found
}

function beyondLimit({ deliveries }: LeasedHistory): readonly string[] {
  return deliveries
    .filter(({ deliveryCount, deliveriesMax = Infinity }) => deliveryCount > deliveriesMax)
    .map((one) => `${placeOf(one)} has the limit ${one.deliveriesMax!}, but was delivered ${described(one)}`)
}

function afterAcknowledgement(messages: Deliveries): readonly string[] {
  const found: string[] = []
  for (const [place, deliveries] of messages) {
    const doneMs = Math.min(
      ...deliveries.map((one) => {
        const settlement = acknowledgementOf(one)
        return settlement?.done === true ? settlement.endedMs : Infinity
      }),
    )
    const again = deliveries.find(({ askedMs }) => askedMs > doneMs)
    if (again !== undefined)
      found.push(`${place} was acknowledged at ${seconds(doneMs)}, but redelivered ${described(again)}`)
  }
  return found
}

/**
 * Finds overlapping leases. The check is safe under any network delay: the first lease started after its request was
 * sent, and the second lease started before its response arrived.
 */
function shared(
  { leaseMs }: LeasedHistory,
  messages: Deliveries,
  jumps: readonly FaultSpan[],
): readonly string[] {
  const found: string[] = []
  for (const [place, deliveries] of messages)
    for (const second of deliveries)
      for (const first of deliveries) {
        if (!isBefore(first, second)) continue
        const fromMs = heldFrom(first, second.atMs)
        if (fromMs === undefined || second.atMs >= fromMs + leaseMs - CLOCK_MS) continue
        if (hasJump(jumps, fromMs, second.atMs)) continue
        found.push(`${place} was delivered ${described(second)}, while still leased ${described(first)}`)
      }
  return found
}

/** Orders deliveries by the cluster's delivery count, because responses can arrive out of order. */
function isBefore(first: LeasedDelivery, second: LeasedDelivery): boolean {
  if (first.deliveryCount !== second.deliveryCount) return first.deliveryCount < second.deliveryCount
  return first.atMs < second.askedMs
}

/**
 * Returns the earliest possible start of a delivery's current lease, or undefined if the worker may have settled it.
 */
function heldFrom({ askedMs, settlements }: LeasedDelivery, atMs: number): number | undefined {
  let fromMs = askedMs
  for (const { kind, startedMs, done } of settlements) {
    if (startedMs > atMs) break
    if (kind !== 'extended') return undefined
    if (done) fromMs = startedMs
  }
  return fromMs
}

/**
 * Finds violations of key order. Comparing each message with its predecessor is enough, because order is transitive.
 */
function disorder(
  { topic }: LeasedHistory,
  {
    sent,
    messages,
    dead,
  }: {
    readonly sent: readonly SentMessage[]
    readonly messages: Deliveries
    readonly dead: ReadonlySet<string>
  },
): readonly string[] {
  const placed = sent.flatMap((message) =>
    message.topic !== topic || message.acknowledged === undefined || dead.has(message.value)
      ? []
      : [{ key: message.key, ...message.acknowledged }],
  )
  const found: string[] = []
  for (const list of groupBy(placed, ({ key, partition }) => `${partition} ${key}`).values()) {
    if (list[0]!.key === undefined) continue
    list.sort((a, b) => a.offset - b.offset)
    for (const [i, message] of list.entries()) {
      const before = list[i - 1]
      if (before === undefined) continue
      const begunMs = Math.min(
        ...(messages.get(placeOf(before)) ?? []).map((one) => acknowledgementOf(one)?.startedMs ?? Infinity),
      )
      const early = messages.get(placeOf(message))?.find(({ atMs }) => atMs < begunMs)
      if (early !== undefined)
        found.push(
          `${placeOf(message)} was delivered ${described(early)}, before ${before.offset} was acknowledged`,
        )
    }
  }
  return found
}

function acknowledgementOf({ settlements }: LeasedDelivery): Settlement | undefined {
  return settlements.find(({ kind }) => kind === 'acknowledged')
}

function described({ ackId, deliveryCount, askedMs, atMs }: LeasedDelivery): string {
  return `at ${seconds(atMs)} as ${ackId}, delivery ${deliveryCount}, requested at ${seconds(askedMs)}`
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`
}

function summed(check: string, { name }: LeasedHistory, found: readonly string[]): readonly Violation[] {
  if (found.length === 0) return []
  const more = found.length > SHOWN_MAX ? '; …' : ''
  return [{ check, detail: `${name}: ${found.length} times: ${found.slice(0, SHOWN_MAX).join('; ')}${more}` }]
}
