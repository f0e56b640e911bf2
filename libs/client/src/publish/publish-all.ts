import { hasTransaction } from '../database/transaction-guard.js'
import { shown } from '../shown.js'
import { invalidMessage } from '../sluice-error.js'
import type { EncodedMessage, OutgoingMessage, PublishResult } from './outgoing-message.js'
import type { QueueBytes } from './queue-bytes.js'

/** The source of `publishAll()`: an array, a generator, a stream, or any other iterable of messages. */
export type Messages<Value = unknown> =
  | Iterable<OutgoingMessage<Value>>
  | AsyncIterable<OutgoingMessage<Value>>

export interface PublishAllParts {
  readonly encode: (message: OutgoingMessage) => EncodedMessage
  /** Must queue the message synchronously. */
  readonly publish: (message: EncodedMessage) => Promise<PublishResult>
  readonly queueBytes: QueueBytes
  /** At this number of unconfirmed messages, the iterable is not read further. */
  readonly inFlightMax: number
  /** If given, it receives the id of each message's job. */
  readonly jobIds?: string[] | undefined
}

/**
 * Publishes an iterable of any length, with backpressure. The promise settles only when none of the messages is in
 * flight.
 * @returns the number of messages that were published
 * @throws the first error from publishing a message or from reading the iterable
 */
export async function publishAll(messages: Messages, parts: PublishAllParts): Promise<number> {
  const { encode, publish, queueBytes, inFlightMax, jobIds } = parts
  let publishedCount = 0
  let inFlightCount = 0
  const errors: unknown[] = []
  let wake: (() => void) | undefined
  const drained = (): Promise<void> => new Promise((resolve) => (wake = resolve))
  const onSettled = (): void => {
    if (--inFlightCount <= inFlightMax / 2) wake?.()
  }
  const onPublished = (): void => {
    publishedCount++
    onSettled()
  }
  const onFailed = (error: unknown): void => {
    errors.push(error)
    onSettled()
  }
  try {
    for await (const message of messages) {
      const encoded = encode(checkOutgoing(message))
      // No await separates the last check from `publish`, so a concurrent call cannot take the room.
      while (!queueBytes.hasRoomFor(encoded.sizeBytes)) await queueBytes.freed()
      if (errors.length > 0) break
      const published = publish(encoded)
      void (jobIds === undefined ? published : noteJobId(published, jobIds)).then(onPublished, onFailed)
      if (++inFlightCount >= inFlightMax) await drained()
    }
  } catch (error) {
    errors.push(error)
  }
  while (inFlightCount > 0) await drained()
  if (errors.length > 0) throw errors[0]
  return publishedCount
}

async function noteJobId(published: Promise<PublishResult>, jobIds: string[]): Promise<void> {
  const index = jobIds.push('') - 1
  const result = await published
  jobIds[index] = 'offset' in result ? `${result.partition}:${result.offset}:${result.timestamp}` : result.id
}

/** @throws SluiceError INVALID_MESSAGE unless the item is an object with a `value` property */
export function checkOutgoing<Value>(message: OutgoingMessage<Value>): OutgoingMessage<Value> {
  const given: unknown = message
  if (typeof given === 'object' && given !== null && 'value' in given) {
    if (!('transaction' in given) && !hasTransaction(given)) return message
    throw invalidMessage(
      'A single message of publishAll() cannot use a transaction. Pass { transaction } after the messages.',
    )
  }
  throw invalidMessage(`publishAll() expects objects such as { value, key }, not ${shown(given)}`)
}
