import { type Sluice, SluiceError } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { counted, durationText } from '../../../terminal/amount-text.js'
import type { Explanation } from './explanation.js'

type HeldPartition = ResponseOf<'listTransactions'>['held_partitions'][number]

interface Place {
  readonly topic: string
  readonly number?: number
  readonly offset?: number
}

const HOLDS_SHOWN_MAX = 5

/** Begins an explanation with the open Kafka transactions that hold up a topic, a partition or a message. */
export async function withHolds(
  sluice: Sluice,
  place: Place,
  explanation: Explanation,
): Promise<Explanation> {
  try {
    const response = await sluice.request(
      'GET',
      `/transactions?limit=1&topic=${encodeURIComponent(place.topic)}`,
    )
    const holds = (response['held_partitions'] as readonly HeldPartition[]).filter((held) =>
      covers(held, place),
    )
    if (holds.length === 0) return explanation
    const remedy =
      'To end a transaction before its timeout, restart its producer, or run "sluice transaction abort" with its id. An abort can discard messages that Flink has already checkpointed.'
    return {
      ...explanation,
      answer: [...holds.slice(0, HOLDS_SHOWN_MAX).map(holdText), remedy, ...explanation.answer],
    }
  } catch (error) {
    if (!(error instanceof SluiceError)) throw error
    if (error.code === 'TOPIC_NOT_FOUND') return explanation
    return {
      ...explanation,
      unknown: [...explanation.unknown, `Could not check for open transactions: ${error.code}.`],
    }
  }
}

function covers(held: HeldPartition, { topic, number, offset = Infinity }: Place): boolean {
  return number === undefined || (held.partition === `${topic}.${number}` && offset >= held.stable_offset)
}

function holdText(held: HeldPartition): string {
  const owner = held.key_id === undefined ? '' : ` of access key ${held.key_id}`
  return `Transaction ${JSON.stringify(held.transactional_id)}${owner} holds up ${counted(held.message_count, 'message')} of ${held.partition}, from offset ${held.stable_offset}. It has been open for ${durationText(held.age_ms)}, and its timeout is ${durationText(held.timeout_ms)}.`
}
