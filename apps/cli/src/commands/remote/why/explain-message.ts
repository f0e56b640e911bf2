import { counted, durationText } from '../../../terminal/amount-text.js'
import { escapeControls } from '../escapes.js'
import type { ConsumerRecord, PartitionRecord } from './delivery-records.js'
import type { Explanation } from './explanation.js'

const CONSUMERS_SHOWN_MAX = 20

const NOT_IN_TRAIL = 'The audit trail does not record message deliveries.'

/**
 * Explains, for each consumer of the topic, why a message was redelivered or has not been delivered.
 * @param record undefined if the brokers' databases are not accessible from this machine
 * @param now milliseconds since the epoch
 */
export function explainMessage(
  { partition, offset }: { readonly partition: string; readonly offset: number },
  record: PartitionRecord | undefined,
  now: number,
): Explanation {
  const name = `${partition}/${offset}`
  if (record === undefined)
    return {
      answer: [
        `The deliveries of ${name} cannot be inspected from this machine.`,
        'With "ack": "each", the delivery_count of a consumed message shows how often it has been delivered. A dead-lettered message is in the dead-letter topic, with the reason in its headers.',
      ],
      events: [],
      unknown: [
        `${NOT_IN_TRAIL} They are in the brokers' databases: run this command on the machine that has the cluster's data directory.`,
      ],
    }
  const { logStart, end, consumers } = record
  if (offset >= end)
    return plain(
      `${partition} has no message at offset ${offset} yet: its next message will get offset ${end}.`,
    )
  if (offset < logStart)
    return plain(`${name} has been deleted: retention removed all messages before offset ${logStart}.`)
  if (record.isAborted === true)
    return plain(`${name} belongs to an aborted transaction, so consumers skip it.`)
  if (consumers.length === 0) return plain(`${name} has not been delivered: its topic has no consumers.`)
  const shown = consumers.slice(0, CONSUMERS_SHOWN_MAX)
  const left = consumers.length - shown.length
  return {
    answer: [
      ...shown.flatMap((consumer) => explainTo(consumer, offset, now)),
      ...(left > 0 ? [`The topic has ${counted(left, 'more consumer')}.`] : []),
    ],
    events: [],
    unknown: [
      `${NOT_IN_TRAIL} This is the state of the partition, up to five seconds old. It does not identify workers, and keeps no history of acknowledged deliveries.`,
    ],
  }
}

function plain(sentence: string): Explanation {
  return { answer: [sentence], events: [], unknown: [] }
}

function explainTo(consumer: ConsumerRecord, offset: number, now: number): readonly string[] {
  const { ack, group, paused } = consumer
  const who = `Consumer ${consumer.consumer}${group === null ? '' : ` (group ${group})`}`
  if (consumer.mismatch !== undefined)
    return [`${who} skips the message: its ${escapeControls(consumer.mismatch)} does not match the filter.`]
  const pause = paused ? [`${who} is paused: it receives no messages until it is resumed.`] : []
  const open = consumer.open.find(({ from, to }) => from <= offset && offset < to)
  if (open === undefined) return [`${who} ${withoutLease(consumer, offset)}`, ...pause]
  const { lease } = open
  if (lease === undefined)
    return [
      `${who} will receive the message again: the response that contained it did not reach the client.`,
      ...pause,
    ]
  const stalls = stallsOf(lease, now)
  const notes =
    stalls === 0
      ? pause
      : [
          `The job has stalled ${counted(stalls, 'time')}${lease.stallsMax === undefined ? '' : `, and max_stalls allows ${lease.stallsMax}`}.`,
          ...pause,
        ]
  if (lease.deliveries === 0 && lease.until > now)
    return [`${who} postponed the message until ${timeText(lease.until)}.`, ...notes]
  if (lease.deliveries === 0 && lease.priority !== undefined)
    return [
      `${who} is waiting for the message: it has the priority ${lease.priority}, and follows the jobs with a higher one and the earlier jobs with the same.`,
      ...notes,
    ]
  if (lease.deliveries === 0)
    return [
      `${who} is waiting for the message: it was released unprocessed, its key is waiting for a turn, or it is blocked by earlier messages with the same key.`,
      ...notes,
    ]
  const times = lease.deliveredAt.map(timeText).join(', ')
  const limit =
    consumer.terms === null ? '' : ` of at most ${lease.deliveriesMax ?? consumer.terms.deliveriesMax}`
  return [
    `${who} received the message ${counted(lease.deliveries, 'time')}${limit}, at ${times}.`,
    ...(ack === 'each' ? [reasonOf(consumer, lease, now), nextOf(consumer, lease, now)] : []),
    ...((lease.priority ?? 0) === 0 ? [] : [`It has the priority ${lease.priority!}.`]),
    ...notes,
  ]
}

type Lease = NonNullable<ConsumerRecord['open'][number]['lease']>

/** The stored count omits an expiry until the lease next changes. */
function stallsOf(lease: Lease, now: number): number {
  return (lease.stalls ?? 0) + (isStalled(lease, now) ? 1 : 0)
}

function isStalled({ isHeld, stallsMax, until }: Lease, now: number): boolean {
  return isHeld === true && stallsMax !== undefined && until <= now
}

function reasonOf({ terms }: ConsumerRecord, lease: Lease, now: number): string {
  const { error, deliveries, until, stalls = 0, stallsMax = Infinity } = lease
  if (error !== undefined && stalls <= stallsMax && !isStalled(lease, now))
    return error === ''
      ? 'A worker nacked the message without a reason.'
      : `A worker nacked the message: ${error}`
  if (deliveries === 1 && until > now && stalls === 0) return 'No delivery has failed so far.'
  const limit = terms === null ? 'its lease' : `${durationText(terms.leaseMs)} (lease_ms)`
  return `The lease expired: ${deliveries === 1 ? 'the worker' : 'a worker'} neither acknowledged nor nacked the message within ${limit}.`
}

function nextOf({ terms }: ConsumerRecord, lease: Lease, now: number): string {
  const { until, isParked } = lease
  if (isParked === true)
    return 'The message is dead-lettered, and blocks later messages until it is redriven or discarded.'
  if (terms !== null && until <= now && isExhausted(lease, terms.deliveriesMax, now))
    return `That was the last allowed delivery: the message moves to the dead-letter topic ${terms.deadLetterTopic}.`
  if (until <= now) return 'The message is ready for redelivery to the next consume request.'
  return `The message is not redelivered before ${timeText(until)}: a worker holds its lease, or it is backing off after a nack.`
}

function isExhausted(lease: Lease, groupDeliveriesMax: number, now: number): boolean {
  if (isStalled(lease, now)) return stallsOf(lease, now) > lease.stallsMax!
  return lease.deliveries >= (lease.deliveriesMax ?? groupDeliveriesMax) && lease.isolation !== 'waived'
}

function withoutLease({ ack, cursor, terms }: ConsumerRecord, offset: number): string {
  switch (ack) {
    case 'auto':
      return offset < cursor
        ? 'received the message. With "ack": "auto", a delivery advances the offset, so the message is not redelivered.'
        : 'has not received the message yet.'
    case 'manual':
      return offset < cursor
        ? 'has acknowledged the message.'
        : `has acknowledged everything before offset ${cursor}, but not this message. With "ack": "manual", it is redelivered until it is acknowledged.`
    case 'each':
      return offset < cursor
        ? `has finished with the message: it was acknowledged, cancelled or dead-lettered, or the group started or was moved after it. If it was dead-lettered, it is in ${terms?.deadLetterTopic ?? 'the dead-letter topic'}, with the reason in its headers.`
        : 'has not received the message yet, or the job was cancelled.'
  }
}

function timeText(ms: number): string {
  return new Date(ms).toISOString()
}
