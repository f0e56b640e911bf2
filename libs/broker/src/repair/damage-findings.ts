import type { BrokerStats } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import type { Salvage } from '@sluice/persistence'
import type { Metrics } from '@sluice/service'
import type { Logger } from 'pino'

type Reported = NonNullable<BrokerStats['damage']>[number]

export type Finding = Omit<Reported, 'ageMs'>

const REPORTED_MAX = 100

const MESSAGES: Readonly<Record<Finding['state'] | NonNullable<Salvage['halt']>, string>> = {
  'no-room': 'the database is damaged, and its repair is waiting for disk space',
  stopped: 'the database is damaged, and its repair has stopped because it did not help',
  repairing: 'the database is damaged, and cannot be repaired yet; retrying',
  repaired: 'repaired damage in the database; check the disk and memory of this machine',
  lost: 'the database is damaged, and no other replica has the data',
  skipped: 'gave up data that was lost from the database',
}

/** The damage that this process has found in its database, for health and metrics. */
export class DamageFindings {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #open = new Map<
    string,
    { readonly finding: Finding; readonly atMs: number; readonly message: string }
  >()
  #ended: { readonly finding: Finding; readonly atMs: number }[] = []
  #endedCount = 0

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock
    this.#logger = logger
  }

  /** The lost data first, then the newest. */
  get stats(): readonly Reported[] {
    const open = [...this.#open.values()].sort(
      (a, b) => Number(b.finding.state === 'lost') - Number(a.finding.state === 'lost'),
    )
    return [...open, ...this.#ended]
      .slice(0, REPORTED_MAX)
      .map(({ finding, atMs }) => ({ ...finding, ageMs: this.#clock.monotonic() - atMs }))
  }

  /** Replaces the open finding with the same key, and logs a change of its state. */
  note(key: string, finding: Finding, halt?: Salvage['halt']): void {
    const known = this.#open.get(key)
    const message = MESSAGES[halt ?? finding.state]
    if (known?.message !== message) this.#logger.error(finding, message)
    const atMs = this.#clock.monotonic()
    if (finding.state === 'repairing' || finding.state === 'lost') {
      this.#open.set(key, { finding, atMs: known?.atMs ?? atMs, message })
      return
    }
    this.#open.delete(key)
    this.#ended = [{ finding, atMs }, ...this.#ended.slice(0, REPORTED_MAX)]
    this.#endedCount++
  }

  /** Call it if the damaged data has been deleted. */
  forget(key: string): void {
    this.#open.delete(key)
  }

  describe(metrics: Metrics): void {
    metrics.counter(
      'sluice_storage_repairs_total',
      "Damaged tables and offset ranges that were repaired in this broker's database",
      () => this.#endedCount,
    )
    metrics.gauge(
      'sluice_storage_damaged',
      "Damaged tables and offset ranges in this broker's database that are not repaired yet",
      () => this.#open.size,
    )
  }
}
