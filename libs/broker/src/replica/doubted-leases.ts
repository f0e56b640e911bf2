import type { Clock, ClockJump } from '@sluice/foundation'
import { type ConsumerLeases, type CursorOperation, LEASE_MS_MAX, type LeaseRange } from '@sluice/partition'
import { CLOCK_TOLERANCE_MS, JUMP_HOLD_MS } from '@sluice/service'
import type { LedReplica } from './led-replica.js'

/** Per consumer. Further deadlines are not corrected. */
const DEADLINES_MAX = 250_000
const PRUNE_GAP_MS = 1000
/**
 * A deadline that is counted from the old time is rounded up to a multiple of this, and other deadlines after a jump
 * avoid the multiples. That tells the next leader which ones still need a correction, without a new kind of log entry.
 */
const MARK_MS = 64

/** Returns the corrected deadline, if the lease needs one. */
type DeadlineOf = (lease: LeaseRange, consumerId: number) => number | undefined

interface LeasingLeader {
  readonly isCurrent: boolean
  readonly replica: Pick<LedReplica, 'appendTime' | 'consumers'>
  proposedLeases(consumerId: number): ConsumerLeases
  updateConsumer(operation: CursorOperation): Promise<unknown>
}

/** Gives the leases and backoffs that begin while a clock jump is in doubt their duration, whichever time is right. */
export class DoubtedLeases {
  readonly #leader: LeasingLeader
  readonly #clock: Clock
  /** For each consumer, the monotonic time at which each logged deadline is meant to pass. */
  #deadlines: Map<number, Map<number, number>> | undefined
  /** On the monotonic clock. */
  #prunedAt = -Infinity

  constructor(leader: LeasingLeader, clock: Clock) {
    this.#leader = leader
    this.#clock = clock
    // A leader is created while an entry is applied, and cannot propose yet.
    if ((clock.jump ?? clock.acceptedJumps?.[0]) !== undefined)
      queueMicrotask(() => {
        this.#inheritAccepted()
        this.#inheritDoubted()
      })
  }

  /** Returns the operation to log. */
  stamp(operation: CursorOperation): CursorOperation {
    // Zero requeues at once, whatever the time is.
    if (!('until' in operation) || operation.until === 0) return operation
    const { jump } = this.#clock
    // The append time never goes back.
    if (jump === undefined || jump.sizeMs < 0)
      return (this.#clock.acceptedJumps?.length ?? 0) > 0 && isMarked(operation.until)
        ? { ...operation, until: this.#unmarked(operation.until) }
        : operation
    const { appendTime } = this.#leader.replica
    // The jump undoes an earlier jump back, and does not move the append time.
    if (this.#clock.now() + jump.sizeMs - appendTime < CLOCK_TOLERANCE_MS / 2)
      return { ...operation, until: this.#unmarked(operation.until) }
    const leftMs = operation.until - appendTime
    // The later time also binds the next leader. But a short deadline must be able to pass during the doubt, and one
    // beyond LEASE_MS_MAX would count as expired. An outvoted broker is about to hand over, and could not correct it.
    const isLater = jump.isOwn && leftMs >= JUMP_HOLD_MS && leftMs + jump.sizeMs <= LEASE_MS_MAX
    const until = isLater ? this.#unmarked(operation.until + jump.sizeMs) : this.#marked(operation.until)
    this.#note(jump, operation.consumerId, until, leftMs)
    return { ...operation, until }
  }

  #marked(until: number): number {
    const later = Math.ceil(until / MARK_MS) * MARK_MS
    return this.#mayExtend(until, later) ? later : later - MARK_MS
  }

  #unmarked(until: number): number {
    if (!isMarked(until)) return until
    return this.#mayExtend(until, until + 1) ? until + 1 : until - 1
  }

  #mayExtend(until: number, later: number): boolean {
    const now = this.#leader.replica.appendTime
    return until > now && later <= now + LEASE_MS_MAX
  }

  #note(jump: ClockJump, consumerId: number, until: number, leftMs: number): void {
    if (this.#deadlines === undefined) jump.onEnd(() => this.#correct())
    this.#deadlines ??= new Map()
    const deadlines = this.#deadlines.get(consumerId) ?? new Map<number, number>()
    this.#deadlines.set(consumerId, deadlines)
    if (deadlines.size === DEADLINES_MAX) this.#prune()
    if (leftMs > 0 && deadlines.size < DEADLINES_MAX)
      deadlines.set(until, Math.max(deadlines.get(until) ?? 0, this.#clock.monotonic() + leftMs))
  }

  /** Drops the deadlines that have passed, because a doubt can last as long as an NTP outage. */
  #prune(): void {
    const now = this.#clock.monotonic()
    if (now - this.#prunedAt < PRUNE_GAP_MS) return
    this.#prunedAt = now
    for (const deadlines of this.#deadlines!.values())
      for (const [until, passesAt] of deadlines) if (passesAt <= now) deadlines.delete(until)
  }

  /** Corrects the deadlines that an earlier leader has counted from the old time. */
  #inheritAccepted(): void {
    const { isCurrent, replica } = this.#leader
    const { acceptedJumps = [] } = this.#clock
    const recent = acceptedJumps.filter(({ to, sizeMs }) => replica.appendTime < to + sizeMs + LEASE_MS_MAX)
    if (!isCurrent || recent.length === 0) return
    this.#move([...replica.consumers.leasingIds()], ({ until, deliveredAt }) => {
      const startedAt = deliveredAt.at(-1) ?? 0
      const missed = recent.filter(
        ({ from, to, sizeMs }) =>
          until > from &&
          until <= to + JUMP_HOLD_MS + LEASE_MS_MAX &&
          // A stored deadline may be from before leaders marked them.
          (isMarked(until) ? startedAt < to + sizeMs : startedAt > from && until < from + sizeMs),
      )
      return missed.length === 0 ? undefined : until + Math.max(...missed.map(({ sizeMs }) => sizeMs))
    })
  }

  /** Takes over the deadlines that need a correction if the jump in doubt is accepted. */
  #inheritDoubted(): void {
    const { isCurrent, replica } = this.#leader
    const { jump } = this.#clock
    if (!isCurrent || jump === undefined || jump.sizeMs < 0) return
    const now = replica.appendTime
    const ids = [...replica.consumers.leasingIds()]
    // The previous leader may have accepted the jump already. Its deadlines must not count as expired.
    this.#move(ids, ({ until }) => (until > now + LEASE_MS_MAX ? until - jump.sizeMs : undefined))
    for (const id of ids)
      for (const { until } of this.#leasesOf(id))
        if (isMarked(until) || !jump.isOwn || until - now < Math.max(jump.sizeMs, JUMP_HOLD_MS))
          this.#note(jump, id, until, until - now)
  }

  /** Proposes synchronously, so that no delivery sees the new time with the old deadlines. */
  #correct(): void {
    const leader = this.#leader
    const byConsumer = this.#deadlines!
    this.#deadlines = undefined
    if (!leader.isCurrent) return
    const originMs = leader.replica.appendTime - this.#clock.monotonic()
    this.#move([...byConsumer.keys()], ({ until }, id) => {
      const passesAt = byConsumer.get(id)!.get(until)
      return passesAt === undefined ? undefined : Math.ceil(originMs + passesAt)
    })
    // The majority may still follow an outvoted clock.
    this.#inheritDoubted()
  }

  #move(consumerIds: readonly number[], deadlineOf: DeadlineOf): void {
    const corrections = consumerIds.flatMap((id) => this.#correctionsOf(id, deadlineOf))
    // If the leader changes, the next one inherits the deadlines.
    for (const operation of corrections) this.#leader.updateConsumer(operation).catch(() => undefined)
  }

  #leasesOf(consumerId: number): readonly LeaseRange[] {
    return this.#leader
      .proposedLeases(consumerId)
      .within(0, Infinity)
      .filter((lease) => lease.state !== 'blocked')
  }

  #correctionsOf(consumerId: number, deadlineOf: DeadlineOf): readonly CursorOperation[] {
    const now = this.#leader.replica.appendTime
    return this.#leasesOf(consumerId).flatMap((lease): CursorOperation[] => {
      const deadline = deadlineOf(lease, consumerId)
      if (deadline === undefined) return []
      const until = Math.min(deadline, now + LEASE_MS_MAX)
      if (Math.max(until, lease.until) <= now || Math.abs(until - lease.until) < CLOCK_TOLERANCE_MS / 2)
        return []
      const { requestId, from, to, error = '', cancellation } = lease
      const target = { consumerId, messages: [{ requestId, from, to }], until }
      if (lease.state !== 'leased') return [{ kind: 'nack', ...target, error }]
      return [{ kind: 'extend', ...target, ...(cancellation !== undefined && { at: now }) }]
    })
  }
}

function isMarked(until: number): boolean {
  return until % MARK_MS === 0
}
