import type { LeaseClient, PartitionClient } from '@sluice/broker-client'
import { noteLimitReached, onAbort, toError } from '@sluice/foundation'

export const POLL_SLOTS_MAX = 10_000

/** Returns a client whose long polls at partitions share one set of slots. */
export function withinSlots({
  partitions,
  leaseClient,
}: {
  readonly partitions: Pick<PartitionClient, 'awaitEnd'>
  readonly leaseClient: LeaseClient
}): Omit<LeaseClient, 'awaitEnd'> & Pick<PartitionClient, 'awaitEnd'> {
  const slots = new PollSlots()
  return {
    ...leaseClient,
    awaitEnd: (raftGroupId, offset, options) =>
      slots.run(options.signal, () => partitions.awaitEnd(raftGroupId, offset, options)),
    awaitLease: (raftGroupId, consumerId, options) =>
      slots.run(options.signal, () => leaseClient.awaitLease(raftGroupId, consumerId, options)),
    held: (raftGroupId, request, options) => {
      const ask = (): ReturnType<LeaseClient['held']> => leaseClient.held(raftGroupId, request, options)
      return request.waitMs === 0 ? ask() : slots.run(options.signal, ask)
    },
  }
}

/**
 * Bounds a read manager's long polls at partitions, so that they leave room for acks on its connections to the brokers.
 * A further poll waits for one to end, which can take 20 seconds.
 */
class PollSlots {
  /** The functions that start the waiting polls, oldest first. */
  readonly #waiting = new Set<() => void>()
  #count = 0

  /** @throws the signal's reason, or the poll's error */
  async run<Result>(signal: AbortSignal | undefined, poll: () => Promise<Result>): Promise<Result> {
    if (this.#count < POLL_SLOTS_MAX) this.#count++
    else await this.#awaitSlot(signal)
    try {
      return await poll()
    } finally {
      const [next] = this.#waiting
      if (next === undefined) this.#count--
      else next()
    }
  }

  #awaitSlot(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted()
    noteLimitReached({
      name: 'partition_polls',
      max: POLL_SLOTS_MAX,
      remedy:
        'Waiting consumers and streams notice messages and acks up to 20 seconds late. Add a read manager.',
      onlyDelays: true,
    })
    return new Promise((resolve, reject) => {
      const start = (): void => {
        this.#waiting.delete(start)
        stopListening()
        resolve()
      }
      const stopListening = onAbort(signal, () => {
        this.#waiting.delete(start)
        reject(toError(signal?.reason))
      })
      this.#waiting.add(start)
    })
  }
}
