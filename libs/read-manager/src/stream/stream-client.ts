import { BrokerError } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import type { Caller } from '../consume/caller.js'

/** Where the events of a stream go. */
export interface StreamClient extends Caller {
  /**
   * For a client that has left: whether it closed the stream in an orderly way, and so is not at work with what it was given.
   * Absent where that cannot be known.
   */
  saidGoodbye?(): Promise<boolean>
  /** Resolves when the client has room for more, or has left. */
  write(events: Buffer | string): Promise<void>
}

/** A comment is sent when there was nothing else for so long, so that nobody takes the connection for dead. */
export const SILENCE_MS = 10_000
/** Before a partition is asked again that could not be read. */
export const RETRY_MS = 500

/** @throws what is no passing failure of one partition */
export function checkPasses(reason: unknown): void {
  const isGone = reason instanceof BrokerError && reason.code === 'TOPIC_NOT_FOUND'
  if (!(reason instanceof BrokerError && (reason.retriable || isGone)))
    throw reason instanceof Error ? reason : new Error(messageOf(reason))
}
