import { counted, durationText } from '../../../terminal/amount-text.js'
import type { ConsumerRecord, PartitionRecord } from './delivery-records.js'
import type { Explanation } from './explanation.js'

const CONSUMERS_SHOWN_MAX = 20

const NOT_IN_TRAIL = 'The audit trail does not record deliveries of messages.'

/**
 * Why a message was delivered again, or is not delivered, to each consumer of its topic.
 * @param record undefined when the brokers' databases cannot be read from here
 * @param now milliseconds since 1970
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
        `From here nothing is known of the deliveries of ${name}.`,
        'A message that a consumer with "ack": "each" gets says in delivery_count how often it was delivered. One that was given up is in the dead-letter topic, with the reason in its headers.',
      ],
      events: [],
      unknown: [
        `${NOT_IN_TRAIL} The databases of the brokers have them: run this command where the data directory of the cluster is.`,
      ],
    }
  const { logStart, end, consumers } = record
  if (offset >= end)
    return plain(`${partition} has no message ${offset} yet: its next message gets the offset ${end}.`)
  if (offset < logStart)
    return plain(`${name} is deleted: retention has removed everything before offset ${logStart}.`)
  if (consumers.length === 0) return plain(`${name} was delivered to nobody: its topic has no consumers.`)
  const shown = consumers.slice(0, CONSUMERS_SHOWN_MAX)
  const left = consumers.length - shown.length
  return {
    answer: [
      ...shown.flatMap((consumer) => explainTo(consumer, offset, now)),
      ...(left > 0 ? [`The topic has ${left} more consumers.`] : []),
    ],
    events: [],
    unknown: [
      `${NOT_IN_TRAIL} This is the state of the partition, up to five seconds old. It names no readers, and forgets deliveries that are acknowledged.`,
    ],
  }
}

function plain(sentence: string): Explanation {
  return { answer: [sentence], events: [], unknown: [] }
}

function explainTo(consumer: ConsumerRecord, offset: number, now: number): readonly string[] {
  const { ack, group, paused } = consumer
  const who = `Consumer ${consumer.consumer}${group === null ? '' : ` (group ${group})`}`
  const pause = paused ? [`${who} is paused: it gets no messages until it is resumed.`] : []
  const open = consumer.open.find(({ from, to }) => from <= offset && offset < to)
  if (open === undefined) return [`${who} ${withoutLease(consumer, offset)}`, ...pause]
  const { lease } = open
  if (lease === undefined)
    return [`${who} gets it again: the answer with it did not reach the reader.`, ...pause]
  if (lease.deliveries === 0)
    return [
      `${who} has not got it: it was released unprocessed, or it waits until the earlier messages of its key are done.`,
      ...pause,
    ]
  const times = lease.deliveredAt.map(timeText).join(', ')
  const limit = consumer.terms === null ? '' : ` of at most ${consumer.terms.deliveriesMax}`
  return [
    `${who} got it ${counted(lease.deliveries, 'time')}${limit}, at ${times}.`,
    ...(ack === 'each' ? [reasonOf(consumer, lease, now), nextOf(consumer, lease, now)] : []),
    ...pause,
  ]
}

type Lease = NonNullable<ConsumerRecord['open'][number]['lease']>

function reasonOf({ terms }: ConsumerRecord, { error, deliveries, until }: Lease, now: number): string {
  if (error !== undefined)
    return error === ''
      ? 'A reader gave it back, and did not say why.'
      : `A reader gave it back, and said: ${error}`
  if (deliveries === 1 && until > now) return 'Nothing has gone wrong with it so far.'
  const limit = terms === null ? 'its time' : `${durationText(terms.leaseMs)} (lease_ms)`
  return `No reader gave it back: ${deliveries === 1 ? 'its reader' : 'a reader'} did not acknowledge it within ${limit}.`
}

function nextOf({ terms }: ConsumerRecord, { deliveries, until, isParked }: Lease, now: number): string {
  if (isParked === true)
    return 'It is a dead letter, and blocks the messages after it until it is redriven or discarded.'
  if (terms !== null && deliveries >= terms.deliveriesMax && until <= now)
    return `That was its last delivery: it goes to the topic ${terms.deadLetterTopic}.`
  if (until <= now) return 'It is free: the next call gets it.'
  return `Nobody else gets it before ${timeText(until)}: a reader has it, or it rests after it was given back.`
}

function withoutLease({ ack, cursor, terms }: ConsumerRecord, offset: number): string {
  switch (ack) {
    case 'auto':
      return offset < cursor
        ? 'got it. Delivery moves a consumer with "ack": "auto" on, so it does not get it again.'
        : 'has not got it yet.'
    case 'manual':
      return offset < cursor
        ? 'has acknowledged it.'
        : `has acknowledged everything before offset ${cursor}, and not this message. With "ack": "manual" every read gives it again until it is acknowledged.`
    case 'each':
      return offset < cursor
        ? `is done with it: it was acknowledged, or given up. In the second case the topic ${terms?.deadLetterTopic ?? 'for dead letters'} has it, with the reason in its headers.`
        : 'has not got it yet.'
  }
}

function timeText(ms: number): string {
  return new Date(ms).toISOString()
}
