import { invariant } from '../invariant.js'

/**
 * The state of a consumer, which only moves forward.
 * ```
 * open ──▶ ending ──▶ stopped ──▶ closing ──▶ closed
 *   └────────────────────▲
 * ```
 */
type ConsumerState =
  /** The registration has succeeded. The consumer fetches messages, and starts handlers. */
  | 'open'
  /**
   * A fetch has failed permanently, or a loop with `follow: false` has found its topic drained. The consumer no longer
   * fetches. It starts its prefetched messages, and then `take()` ends.
   */
  | 'ending'
  /**
   * `signal` has aborted, the client is closing, a callback such as `onError` has thrown, or the inbox or the shared
   * rate limit has failed permanently. The consumer recalls its fetch and releases its prefetched messages, and running
   * handlers continue.
   */
  | 'stopped'
  /**
   * `take()` has ended, a loop was left, or the timeout of `close()` has expired. The consumer starts nothing, and
   * waits for its handlers, requests and hooks.
   */
  | 'closing'
  /** Nothing remains to wait for. The consumer holds no message, and leaves its group. */
  | 'closed'

const ORDER: readonly ConsumerState[] = ['open', 'ending', 'stopped', 'closing', 'closed']

/** Keeps the state of a consumer and the error that ended it, and wakes the code that waits for any change in the consumer. */
export class Lifecycle {
  readonly #onChange: (() => void) | undefined
  readonly #waiters: (() => void)[] = []
  #state: ConsumerState = 'open'
  #failure: { readonly error: unknown } | undefined

  constructor(onChange: (() => void) | undefined) {
    this.#onChange = onChange
  }

  get isOpen(): boolean {
    return this.#state === 'open'
  }

  /** True from `stopped` on. */
  get isStopped(): boolean {
    return this.#state !== 'open' && this.#state !== 'ending'
  }

  /** True from `closing` on. */
  get isClosing(): boolean {
    return this.#state === 'closing' || this.#state === 'closed'
  }

  moveTo(state: ConsumerState): void {
    invariant(ORDER.indexOf(state) > ORDER.indexOf(this.#state), "a consumer's state only moves forward")
    this.#state = state
  }

  /** Records the error that ends the consumer. Only the first error is kept. */
  fail(error: unknown): void {
    this.#failure ??= { error }
  }

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** Resolves at the next `wake`. */
  change(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  /**
   * Resolves every pending `change()`. Call it after any change that could let a handler start, a fetch begin or the
   * consumer end.
   */
  readonly wake = (): void => {
    this.#onChange?.()
    if (this.#waiters.length > 0) for (const resolve of this.#waiters.splice(0)) resolve()
  }
}
