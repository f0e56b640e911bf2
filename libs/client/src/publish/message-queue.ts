import type { QueuedMessage } from './batch-sender.js'
import type { PublishResult } from './outgoing-message.js'

export interface BatchLimits {
  readonly batchMessagesMax: number
  readonly batchBytesMax: number
  readonly batchWaitMs: number
  /** How long a message is retried after `publish` was called, in milliseconds. */
  readonly timeoutMs: number
}

export interface Waiting extends QueuedMessage {
  /** The number of earlier `publish` calls for the topic. */
  readonly sequence: number
  readonly resolve: (place: PublishResult) => void
  readonly reject: (error: unknown) => void
  /** Set until the earlier `cancel` calls with the message's `scheduleId` have ended, because they would delete it. */
  blockedBy?: Promise<void> | undefined
}

/** Unsent messages, in the order of the `publish` calls. */
export class MessageQueue {
  readonly #limits: BatchLimits
  readonly #messages: Waiting[] = []
  #sizeBytes = 0

  constructor(limits: BatchLimits) {
    this.#limits = limits
  }

  get first(): Waiting | undefined {
    return this.#messages[0]
  }

  get hasFullBatch(): boolean {
    const { batchMessagesMax, batchBytesMax } = this.#limits
    const isFull = this.#messages.length >= batchMessagesMax || this.#sizeBytes >= batchBytesMax
    return isFull && this.#messages[0]!.blockedBy === undefined
  }

  push(message: Waiting): void {
    this.#messages.push(message)
    this.#sizeBytes += message.sizeBytes
  }

  takeBatch(): readonly Waiting[] {
    const { batchMessagesMax, batchBytesMax } = this.#limits
    let bytes = 0
    return this.takeWhile(({ sizeBytes, blockedBy }, i) => {
      bytes += sizeBytes
      return i < batchMessagesMax && blockedBy === undefined && (i === 0 || bytes <= batchBytesMax)
    })
  }

  takeWhile(isTaken: (message: Waiting, index: number) => boolean): readonly Waiting[] {
    const messages = this.#messages
    let count = 0
    for (; count < messages.length && isTaken(messages[count]!, count); count++)
      this.#sizeBytes -= messages[count]!.sizeBytes
    return messages.splice(0, count)
  }
}
