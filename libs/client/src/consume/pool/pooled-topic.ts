import { invariant } from '../../invariant.js'
import type { Consumer } from '../consumer.js'
import type { FetchGate } from '../fetch/fetch-gate.js'
import type { FetchPolicy } from '../fetch/fetch-policy.js'
import type { Intake } from '../intake.js'
import type { Concurrency } from '../concurrency.js'
import type { Reservation } from './reservation.js'

/**
 * How a topic of a pool fetches. While the pool is busy, two kinds of topic use the last three states instead of a long
 * poll: an exclusive one, which may hold no message while another topic's handler runs, and a rate-limited one, which
 * would waste a permit with each message that it has to release. `PooledTopic` lists the transitions.
 */
type TopicState =
  /** The topic probably has more messages. It fetches without a long poll, and free handlers wait for the response. */
  | { readonly kind: 'backlogged' }
  /** The topic is probably empty, or has a rate limit. It long-polls, and no handler waits for the response. */
  | { readonly kind: 'watching' }
  /**
   * The topic must not long-poll while the pool is busy. It fetches like a backlogged topic, to find out whether it has
   * a message.
   */
  | { readonly kind: 'probing' }
  /**
   * The topic has a rate limit, and its probing fetch returned fewer messages than it asked for. The topic does not
   * fetch before the monotonic time `until`, and then counts as probing.
   */
  | { readonly kind: 'paused'; readonly until: number }
  /**
   * The topic is exclusive (see `#isExclusive`), and its probing fetch returned fewer messages than it asked for. The
   * topic does not fetch until a batch starts or the pool is idle.
   */
  | { readonly kind: 'dormant' }

const BACKLOGGED: TopicState = { kind: 'backlogged' }
const WATCHING: TopicState = { kind: 'watching' }
const PROBING: TopicState = { kind: 'probing' }
const DORMANT: TopicState = { kind: 'dormant' }

/** The bounds of the time for which a topic is paused. */
const PAUSE_MS = { min: 50, max: 1000 } as const
/**
 * How long free handlers wait for a topic that is next in order and whose next messages are being fetched. Without the wait,
 * network latency would decide the shares. The limit keeps an unavailable topic from blocking the others.
 */
const REFILL_MS_MAX = 1000
/**
 * The longest time for which a message waits for another topic to vacate the worker, because that topic may be
 * unavailable.
 */
const VACATE_MS_MAX = 5000

/**
 * One topic of a `WorkerPool`. It decides when the topic's consumer fetches, and whether the other topics wait for
 * that.
 *
 * A fetch is _filled_ if it returns as many messages as it asked for. A topic is _exclusive_ if it expects fragile jobs
 * and the worker's concurrency is 1. A crash could dead-letter any message that such a topic holds, so it fetches only
 * for a free handler. It must also _vacate_ the worker before another topic's handler starts: it interrupts its long
 * poll, and releases its messages.
 * ```
 * backlogged ◀──▶ watching          the ordinary states
 *      │             │
 *      └─▶ probing ◀─┘              while the pool is busy
 *          ▲     ▲
 *          ▼     ▼
 *      paused   dormant
 * ```
 * A topic starts as `backlogged`, or as `watching` if it has a rate limit. These are the transitions:
 *
 * - `backlogged` to `watching`: a fetch is not filled, or reports a rate limit.
 * - `watching` to `backlogged`: the topic has no rate limit, and a fetch is filled or a surplus is released.
 * - Any state to `probing`: a rate-limited topic releases a surplus, which wastes its permits. An exclusive topic
 *   becomes `probing` when a batch of any topic starts, or when its fetch is interrupted.
 * - `probing` to `paused`: a probe of a rate-limited topic that is not exclusive is not filled.
 * - `paused` to `probing`: the interval between two permits has passed, within the bounds of `PAUSE_MS`.
 * - `probing` to `dormant`: a probe of an exclusive topic is not filled.
 * - `probing`, `paused` or `dormant` to an ordinary state: the pool has a free handler for which no topic has a
 *   backlog, or the topic is no longer exclusive or rate-limited.
 */
export class PooledTopic implements FetchGate {
  readonly consumer: Consumer
  readonly intake: Intake
  readonly weight: number
  /** The topic's virtual time in stride scheduling. The topic with the lowest one goes first. */
  time = 0
  readonly #policy: FetchPolicy
  readonly #concurrency: Concurrency
  readonly #reservation: Reservation<PooledTopic>
  #state = WATCHING
  #offeredCount = Infinity
  /** The monotonic time since which free handlers have been set aside for the topic's next messages. */
  #awaitedSince: number | undefined
  /** The monotonic time since which another topic's message has waited for this topic's requests to end. */
  #vacatingSince: number | undefined

  /** Installs the topic as the gate of the consumer's fetches. The consumer must not have fetched yet. */
  constructor(
    consumer: Consumer,
    weight: number,
    concurrency: Concurrency,
    reservation: Reservation<PooledTopic>,
  ) {
    this.consumer = consumer
    this.intake = consumer.intake
    this.weight = weight
    this.#policy = consumer.intake.policy
    this.#concurrency = concurrency
    this.#reservation = reservation
    this.intake.fetches.gate = this
    // The topic is assumed to have a backlog until its first fetch returns, so that it does not lose its share meanwhile.
    this.#policy.expectBacklog()
    this.#stopProbing()
  }

  /** Whether the consumer holds prefetched messages, or the topic probably has more. */
  get hasBacklog(): boolean {
    return this.intake.hasPrefetched || this.#isAwaited
  }

  /**
   * Returns how many of these free handlers the topic may fetch for. A topic whose fetches promise that their messages
   * start at once (`starts_at_once`) gets none unless it is next in order or exclusive, because those messages could
   * not wait for their turn.
   */
  shareOf(count: number, isNext: boolean): number {
    return isNext || !this.#policy.promisesStarts || this.#isExclusive ? count : 0
  }

  /**
   * Sets aside this many free handlers for the topic, and fetches if there is room.
   * @param isDry the consumer has just failed to start a batch
   */
  offer(count: number, isDry: boolean): void {
    this.#offeredCount = count
    this.intake.refill(isDry)
  }

  /** Offers free handlers for which no topic has a backlog. The pool is not busy, so the topic may long-poll again. */
  offerSpare(count: number): void {
    this.#stopProbing()
    this.offer(count, true)
  }

  /**
   * Returns how much longer the free handlers that are set aside for this topic wait for its next messages, in
   * milliseconds. With 0 or less, they do not wait.
   */
  awaitRefill(share: number): number {
    if (this.#reservation.holder === this) {
      this.#awaitedSince ??= performance.now()
      return this.#reservation.leftMs
    }
    if (!this.#isRefilling) this.#awaitedSince = undefined
    else if (share > 0) this.#awaitedSince ??= performance.now()
    return this.#awaitedSince === undefined ? 0 : this.#awaitedSince + REFILL_MS_MAX - performance.now()
  }

  /**
   * Prepares an exclusive topic for the start of another topic's message: ends its long poll and releases its messages.
   * @returns how much longer that message waits, in milliseconds
   */
  vacate(): number {
    const { fetches } = this.intake
    const { surplus } = this.consumer.settler
    if (!this.#isExclusive || surplus === undefined) return 0
    this.#offeredCount = 0
    if (fetches.isFetching) {
      this.#state = PROBING
      fetches.interrupt()
    }
    surplus.releaseUnneeded()
    if (this.intake.isQuiet) return 0
    this.#vacatingSince ??= performance.now()
    return this.#vacatingSince + VACATE_MS_MAX - performance.now()
  }

  /** Resets the timeout of `vacate` once the topic's requests have ended. */
  checkVacated(): void {
    if (this.intake.isQuiet) this.#vacatingSince = undefined
  }

  /** Records that a handler has started a batch of this topic or of another one. */
  batchStarted(topic: PooledTopic): void {
    if (topic === this) this.#awaitedSince = undefined
    if (this.#isExclusive) this.#state = PROBING
    // A dormant topic does not fetch, so a busy topic would starve it if the start of a batch did not end that state.
    invariant(this.#state.kind !== 'dormant', 'no topic stays dormant after a batch has started')
  }

  get mayFetch(): boolean {
    return this.#state.kind === 'watching' || this.#isAwaited
  }

  get offeredCount(): number {
    return this.#offeredCount
  }

  /**
   * The number of messages to fetch even if no handler is free: 1 for a watching topic that is not exclusive, and
   * otherwise 0. Without that fetch, a busy pool would not learn that an empty topic has received a message, and that
   * topic would lose its share.
   */
  get countMin(): number {
    return this.#state.kind === 'watching' && !this.#isExclusive ? 1 : 0
  }

  /**
   * Whether the topic may have to vacate the worker during a long poll. Unlike `#isExclusive`, this ignores the
   * concurrency, which may fall to 1 during the poll.
   */
  get isInterruptible(): boolean {
    return this.#policy.avoidsPrefetch
  }

  reserve(handlerCount: number, isAlone: boolean): boolean {
    if (this.mayLongPoll(isAlone)) return false
    // An exclusive topic needs no reserved handler, because it ends its fetch and releases its messages (`vacate`)
    // before another topic's handler starts.
    return this.#isExclusive || this.#reservation.begin(this, handlerCount, REFILL_MS_MAX)
  }

  /**
   * Returns whether a fetch may wait for messages. It may not if the other topics wait for its response, as they do
   * when this topic is backlogged or probing, or when the fetch may receive an attempt that must run alone.
   */
  mayLongPoll(isAlone: boolean): boolean {
    return !isAlone && !this.#isAwaited
  }

  fetched(): void {
    this.#reservation.fetched(this)
    const { hasBacklog, isRateLimited, permitMs } = this.#policy
    if (!this.#isProbed) this.#stopProbing()
    else if (this.#isExclusive) this.#state = hasBacklog ? PROBING : DORMANT
    else if (!isRateLimited) this.#stopProbing()
    else if (!hasBacklog) {
      const pauseMs = Math.min(Math.max(permitMs, PAUSE_MS.min), PAUSE_MS.max)
      this.#state = { kind: 'paused', until: performance.now() + pauseMs }
    }
  }

  expectBacklog(): void {
    if (this.#policy.isRateLimited) this.#state = PROBING
    else if (!this.#isProbed) this.#state = BACKLOGGED
  }

  resize(): void {
    if (this.#state.kind === 'dormant' && !this.#isExclusive) this.#stopProbing()
  }

  /**
   * Whether the topic must have no message and no fetch in flight while the pool's only handler runs another topic's
   * message, because a crash would dead-letter what it holds.
   */
  get #isExclusive(): boolean {
    return this.#policy.avoidsPrefetch && this.#concurrency.limit === 1
  }

  /** Whether the topic is in one of the states that replace its long poll. */
  get #isProbed(): boolean {
    return this.#state.kind !== 'backlogged' && this.#state.kind !== 'watching'
  }

  /** Whether the other topics wait for this topic's next fetch. */
  get #isAwaited(): boolean {
    const state = this.#state
    if (state.kind === 'paused') return performance.now() >= state.until
    return state.kind === 'backlogged' || state.kind === 'probing'
  }

  /** Whether the topic expects messages within a round trip or two. */
  get #isRefilling(): boolean {
    const { intake } = this
    return (this.#isAwaited && !intake.fetches.isLongPolling && !intake.isQuiet) || intake.isChecking
  }

  #stopProbing(): void {
    this.#state = this.#policy.hasBacklog && !this.#policy.isRateLimited ? BACKLOGGED : WATCHING
  }
}
