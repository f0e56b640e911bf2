import type { Clock } from '@sluice/foundation'
import type { RaftGroup } from '../host/raft-group.js'
import type { ReadOutcome } from '../host/waiting-reads.js'
import { abortReason, CommandFailedError } from './errors.js'

interface Waiter {
  readonly settled: PromiseWithResolvers<undefined>
  readonly expiresAt: number
  isOpen: boolean
  isAsking: boolean
}

/** Only a misbehaving caller reaches this limit. */
const WAITERS_MAX = 100_000

/**
 * Read barriers for linearizable reads (Raft thesis §6.4). A barrier resolves once every log entry that was committed
 * before it was requested is applied on this node. A barrier is retried across leader changes.
 */
export class Barriers {
  readonly #group: RaftGroup
  readonly #clock: Clock
  readonly #waitMs: number
  readonly #noLeaderReason: () => string | undefined
  readonly #waiters = new Set<Waiter>()

  constructor(
    group: RaftGroup,
    clock: Clock,
    options: { readonly waitMs: number; readonly noLeaderReason: () => string | undefined },
  ) {
    this.#group = group
    this.#clock = clock
    this.#waitMs = options.waitMs
    this.#noLeaderReason = options.noLeaderReason
  }

  /** @throws CommandFailedError, always with outcome 'no', because a read changes nothing */
  async pass(signal?: AbortSignal): Promise<void> {
    if (signal?.aborted === true) throw new CommandFailedError(abortReason(signal), 'no')
    if (this.#waiters.size >= WAITERS_MAX) throw new CommandFailedError('QUEUE_FULL', 'no')
    const waiter: Waiter = {
      settled: Promise.withResolvers<undefined>(),
      expiresAt: this.#clock.monotonic() + this.#waitMs,
      isOpen: true,
      isAsking: false,
    }
    const abort = (): void => this.#fail(waiter, new CommandFailedError(abortReason(signal), 'no'))
    signal?.addEventListener('abort', abort, { once: true })
    this.#waiters.add(waiter)
    this.#ask(waiter)
    try {
      await waiter.settled.promise
    } finally {
      signal?.removeEventListener('abort', abort)
    }
  }

  /** Retries or times out the pending barriers. Called on every tick and leader change. */
  changed(): void {
    const now = this.#clock.monotonic()
    for (const waiter of this.#waiters) {
      if (waiter.expiresAt <= now)
        this.#fail(waiter, new CommandFailedError('MISSING_LEADER', 'no', this.#noLeaderReason()))
      else this.#ask(waiter)
    }
  }

  destroy(): void {
    for (const waiter of this.#waiters) this.#fail(waiter, new CommandFailedError('DESTROYED', 'no'))
  }

  #ask(waiter: Waiter): void {
    if (waiter.isAsking || !waiter.isOpen) return
    waiter.isAsking = true
    this.#group.readIndex((outcome) => this.#responded(waiter, outcome))
  }

  #responded(waiter: Waiter, outcome: ReadOutcome): void {
    waiter.isAsking = false
    if (outcome.kind === 'ready') {
      this.#waiters.delete(waiter)
      waiter.isOpen = false
      waiter.settled.resolve(undefined)
    } else if (outcome.kind === 'overloaded') {
      this.#fail(waiter, new CommandFailedError('QUEUE_FULL', 'no'))
    }
  }

  #fail(waiter: Waiter, error: CommandFailedError): void {
    this.#waiters.delete(waiter)
    waiter.isOpen = false
    waiter.settled.reject(error)
  }
}
