import type { KeyLimits } from '@sluice/domain'
import { checkDerived, invariant } from '@sluice/foundation'
import { LEASED_MESSAGES_MAX } from './consumer-leases.js'
import { isFairKey } from './fair-keys.js'
import type { KeyedLeases } from './lease-index.js'
import type { Lease } from './lease.js'
import { PairTree } from './pair-tree.js'

/**
 * The most keys in the rotation of one consumer in one partition. Those are the keys that have a deliverable message,
 * or wait for their next permit.
 */
export const ROTATING_KEYS_MAX = 200_000
/** How long a key's unused rate-limit permits accumulate, so that a slightly late request loses none. */
const BURST_MS = 50
/**
 * The longest time for which a new leader delivers nothing to a consumer with a rate limit per key. It does not know
 * which keys have used their permits, so all wait for the next one.
 */
const TAKEOVER_MS_MAX = 60_000

interface KeyState {
  readonly key: number
  place: 'ready' | 'throttled' | 'none'
  active: number
  /**
   * The sequence number of the key's turn, which orders the keys that have the same number of active messages. 0 for a
   * new key.
   */
  turn: number
  /** The time at which the key's last used rate-limit permit became available. */
  permitAt: number | undefined
}

export interface Turn {
  readonly key: number
  readonly offset: number
  readonly lease: Lease
}

/** A key's state within one call of `turns`, as if the messages yielded so far had been leased. */
interface Planned {
  readonly key: number
  active: number
  permits: number
  lease: Lease | undefined
  /** The position of the key's latest planned message in `lease`, if that is a blocked list. */
  index: number
}

/**
 * Chooses, in logarithmic time, the key whose message a partition's leader delivers next: the one with the fewest
 * active messages, and among those the one that has had that number for longest.
 *
 * A key is `ready` if it has a deliverable message and a permit, and `throttled` while it waits for a permit. Any other
 * key is forgotten. `update` places the keys whose leases have changed, `turns` plans deliveries, and `served` records
 * each one.
 *
 * The rotation exists only in the leader's memory. Active messages are counted in the replicated leases, so the
 * concurrency limit survives a failover.
 */
export class KeyRotation {
  readonly #id = Symbol()
  readonly #keys = new Map<number, KeyState>()
  readonly #ready = new PairTree<KeyState>()
  readonly #throttled = new PairTree<KeyState>()
  readonly #inheritedAt: number
  #lastTurn = 0
  #now = 0
  #activeMax = Infinity
  /** The time between two permits of a key, or 0 without a rate limit. */
  #permitMs = 0

  /** @param inheritedAt no earlier leader has leased a message after this time */
  constructor(inheritedAt: number) {
    this.#inheritedAt = inheritedAt
  }

  get size(): number {
    return this.#keys.size
  }

  /** The earliest time at which a key that waits for a rate-limit permit receives one, or infinity if no key waits. */
  get nextPermitAt(): number {
    if (this.#now < this.#startsAt) return this.#startsAt
    return (this.#throttled.first?.permitAt ?? Infinity) + this.#permitMs
  }

  /**
   * Brings the rotation up to date with the leases, the limits and the time. Call it before any query, whenever those
   * may have changed.
   */
  update(leases: KeyedLeases, { keyConcurrency, keyRateLimit }: KeyLimits, now: number): void {
    this.#now = now
    this.#activeMax = keyConcurrency ?? Infinity
    this.#permitMs = 1000 / (keyRateLimit ?? Infinity)
    const known: KeyState[] = []
    // New keys are placed first, so that a key that has just received its first message goes before one that has just
    // finished a message.
    for (const key of leases.changedKeys.take(this.#id) ?? this.#allKeys(leases)) {
      const state = this.#keys.get(key)
      if (state !== undefined) known.push(state)
      else this.#place({ key, place: 'none', active: 0, turn: 0, permitAt: undefined }, leases)
    }
    for (const state of known) if (state.place !== 'throttled') this.#place(state, leases)
    for (
      let next = this.#throttled.first;
      next !== undefined && this.#hasPermit(next);
      next = this.#throttled.first
    )
      this.#place(next, leases)
  }

  /**
   * Yields the messages that may be leased now, in fair order, and changes nothing. Any prefix of them is within the
   * limits.
   * @param isSkipped returns true for a redelivery that must not be yielded
   */
  *turns(leases: KeyedLeases, isSkipped: (lease: Lease) => boolean): Generator<Turn, undefined> {
    if (this.#now < this.#startsAt) return
    const waiting = this.#ready.values()
    let first = waiting.next().value
    // Keys are served in ascending order of `active`, so this queue stays sorted.
    const served: Planned[] = []
    for (let at = 0, room = LEASED_MESSAGES_MAX - leases.activeCount; room > 0;) {
      let next = served[at]
      if (first !== undefined && first.active <= (next?.active ?? Infinity)) {
        next = {
          key: first.key,
          active: first.active,
          permits: this.#permitsOf(first),
          lease: undefined,
          index: 0,
        }
        first = waiting.next().value
      } else at++
      if (next === undefined || next.active >= this.#activeMax) return
      const turn = nextTurn(next, leases, isSkipped)
      if (turn === undefined) continue
      yield turn
      room--
      next.active++
      if (--next.permits > 0 && isFairKey(next.key)) served.push(next)
    }
  }

  /** Whether the limits allow a delivery of this key, in or out of turn. */
  allows(key: number): boolean {
    const state = this.#keys.get(key)
    return state?.place === 'ready' && state.active < this.#activeMax && this.#now >= this.#startsAt
  }

  /** Uses one of the key's permits, and ends its turn. */
  served(key: number, leases: KeyedLeases): void {
    const state = this.#keys.get(key)
    invariant(state !== undefined, 'a served key is in the rotation')
    this.#unplace(state)
    state.permitAt = this.#permitMs === 0 ? undefined : this.#firstPermitAt(state)
    // The key is marked as changed, so that it returns to the rotation even if its lease could not be proposed.
    leases.changedKeys.add(key)
  }

  checkConsistency(): void {
    const keysIn = (place: KeyState['place']) => [...this.#keys.values()].filter((key) => key.place === place)
    checkDerived(
      'the order of rotating keys',
      { ready: [...this.#ready.values()], throttled: [...this.#throttled.values()] },
      {
        ready: keysIn('ready').sort((a, b) => a.active - b.active || a.turn - b.turn),
        throttled: keysIn('throttled').sort((a, b) => a.permitAt! - b.permitAt! || a.key - b.key),
      },
    )
  }

  get #startsAt(): number {
    return this.#permitMs === 0 ? 0 : this.#inheritedAt + Math.min(this.#permitMs, TAKEOVER_MS_MAX)
  }

  #allKeys(leases: KeyedLeases): ReadonlySet<number> {
    const keys = new Set(this.#keys.keys())
    for (const { key } of leases.within(0, Infinity)) if (key !== undefined) keys.add(key)
    return keys
  }

  #place(state: KeyState, leases: KeyedLeases): void {
    const { key } = state
    const hasMessage = leases.nextOfKey(key) !== undefined
    const active = leases.activeOf(key)
    if (state.place === 'ready' && hasMessage && active === state.active) return
    this.#unplace(state)
    if (!this.#hasPermit(state)) {
      state.place = 'throttled'
      this.#throttled.set(state.permitAt!, key, state)
    } else if (hasMessage) {
      state.place = 'ready'
      state.active = active
      if (state.turn === 0) this.#keys.set(key, state)
      state.turn = ++this.#lastTurn
      this.#ready.set(active, state.turn, state)
    } else this.#keys.delete(key)
  }

  #unplace(state: KeyState): void {
    if (state.place === 'ready')
      invariant(this.#ready.delete(state.active, state.turn), 'a ready key is indexed by its turn')
    else if (state.place === 'throttled')
      invariant(
        this.#throttled.delete(state.permitAt!, state.key),
        'a throttled key is indexed by its permit',
      )
    state.place = 'none'
  }

  #firstPermitAt({ permitAt }: KeyState): number {
    if (permitAt === undefined) return this.#now
    // The result is capped at the present, because the limit may have been lowered since the key received its permit.
    return Math.min(Math.max(permitAt + this.#permitMs, this.#now - BURST_MS), this.#now)
  }

  #hasPermit({ permitAt }: KeyState): boolean {
    return permitAt === undefined || permitAt + this.#permitMs <= this.#now
  }

  #permitsOf(state: KeyState): number {
    if (this.#permitMs === 0) return Infinity
    return 1 + Math.floor((this.#now - this.#firstPermitAt(state)) / this.#permitMs)
  }
}

function nextTurn(
  planned: Planned,
  leases: KeyedLeases,
  isSkipped: (lease: Lease) => boolean,
): Turn | undefined {
  const { key } = planned
  let { lease } = planned
  if (lease?.state === 'blocked' && ++planned.index < lease.offsets.length)
    return { key, offset: lease.offsets[planned.index]!, lease }
  do lease = leases.nextOfKey(key, lease)
  while (lease !== undefined && lease.state !== 'blocked' && isSkipped(lease))
  planned.lease = lease
  planned.index = 0
  return lease && { key, offset: lease.from, lease }
}
