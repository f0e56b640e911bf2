import type { Clock } from '@sluice/foundation'
import type { AttemptLimit } from '@sluice/persistence'

/** More than one, because a statement that began before a repair can still report the old damage. */
const ATTEMPTS_MAX = 5
/** Damage that returns within this time shows that its repair has not helped. */
const RELAPSE_MS = 10_000
const MINUTE_MS = 60_000
const PAUSE_MINUTES_MAX = 60
const KEPT_MS = 2 * PAUSE_MINUTES_MAX * MINUTE_MS

/** Consecutive repairs of one subject. */
interface Series {
  readonly count: number
  readonly endedMs: number
  /** Absent while the last repair appears to have helped. */
  failure: string | undefined
}

/**
 * Stops the repairs that do not help. A rare further attempt notices when an operator has removed the cause.
 *
 * An attempt has not helped if the check after it fails, or if the damage is reported again within `RELAPSE_MS`. The repair
 * stops after `ATTEMPTS_MAX` such attempts in a row, or after one that fills the database's disk. The broker makes one more
 * attempt after a minute, and doubles that pause up to an hour. A restart resets the count.
 */
export class RepairAttempts implements AttemptLimit {
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #series = new Map<string, Series>()

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  reasonToStop(subject: string): string | undefined {
    const series = this.#series.get(subject)
    if (series === undefined) return undefined
    const ageMs = this.#clock.monotonic() - series.endedMs
    if (ageMs > (series.failure === undefined ? RELAPSE_MS : KEPT_MS)) {
      this.#series.delete(subject)
      return undefined
    }
    series.failure ??= 'the damage returned after each attempt'
    const pauseMinutes = Math.min(2 ** (series.count - ATTEMPTS_MAX), PAUSE_MINUTES_MAX)
    if (series.count < ATTEMPTS_MAX || ageMs >= pauseMinutes * MINUTE_MS) return undefined
    return `the repair did not help, and has stopped for ${pauseMinutes} min or until the broker restarts (${series.failure})`
  }

  record(subject: string, { failure, isFinal = false }: Parameters<AttemptLimit['record']>[1]): void {
    const endedMs = this.#clock.monotonic()
    for (const [key, series] of this.#series) if (endedMs - series.endedMs > KEPT_MS) this.#series.delete(key)
    const count = Math.max((this.#series.get(subject)?.count ?? 0) + 1, isFinal ? ATTEMPTS_MAX : 0)
    this.#series.set(subject, { count, endedMs, failure })
  }
}
