import type { ActorType, ClusterSettings, HealthCheck } from '../entities/entities.js'
import { PackedRows } from './packed-rows.js'
import { healthPacking } from './row-packings.js'
import type { Mark, Seen } from '../command/command-fields.js'

/** Maximum number of producers, and of consumers, that one scan checks for inactivity. Brokers are all checked. */
const CHECKED_PER_ROUND = 10_000

const RECENTLY_DEAD_MAX = 20

const TYPES = ['broker', 'producer', 'consumer'] as const

export class HealthTable {
  readonly #checks = {
    broker: new PackedRows(healthPacking('broker')),
    producer: new PackedRows(healthPacking('producer')),
    consumer: new PackedRows(healthPacking('consumer')),
  }

  readonly #alive = { broker: new Set<number>(), producer: new Set<number>(), consumer: new Set<number>() }
  /** The ids that the next scans check. An idle iterator would instead retain every earlier hash table of its set. */
  readonly #turn = { producer: [] as number[], consumer: [] as number[] }
  readonly #recentlyDead = new Set<number>()
  readonly #isWatched: (consumerId: number) => boolean

  /** @param isWatched selects the consumers that can appear in `recentlyDead` */
  constructor(isWatched: (consumerId: number) => boolean) {
    this.#isWatched = isWatched
  }

  /** The watched consumers that died last. After a snapshot is loaded, these are the dead ones that registered last. */
  get recentlyDead(): ReadonlySet<number> {
    return this.#recentlyDead
  }

  aliveIds(type: ActorType): ReadonlySet<number> {
    return this.#alive[type]
  }

  get(type: ActorType, id: number): HealthCheck | undefined {
    return this.#checks[type].get(id)
  }

  snapshot(): Iterable<HealthCheck> {
    const tables = TYPES.map((type) => this.#checks[type].snapshot())
    return {
      *[Symbol.iterator]() {
        for (const rows of tables) yield* rows
      },
    }
  }

  put(check: HealthCheck): HealthCheck {
    const { type, id, status } = check
    this.#checks[type].put(check)
    if (status === 'alive') this.#alive[type].add(id)
    else this.#alive[type].delete(id)
    if (type === 'consumer') this.#noteConsumer(check)
    return check
  }

  remove(type: ActorType, id: number): void {
    this.#checks[type].delete(id)
    this.#alive[type].delete(id)
    if (type === 'consumer') this.#recentlyDead.delete(id)
  }

  registered(type: ActorType, id: number, at: number): HealthCheck {
    return this.put({ type, id, lastSeenAt: at, status: 'alive', since: at, reason: 'registered' })
  }

  /**
   * Records activity of brokers, producers or consumers, and ignores unknown ids. One that is marked as dead becomes
   * alive again, unless the activity is older than `deadAfterMs`. A last-seen time never decreases, with one exception:
   * if `goesBack` is true, a last-seen time that lies in the future is replaced by the time of the reported activity.
   * @returns the health records that changed, and those among them that became alive again
   */
  seen(
    type: ActorType,
    list: readonly Seen[],
    {
      now,
      deadAfterMs,
      goesBack,
    }: { readonly now: number; readonly deadAfterMs: number; readonly goesBack: boolean },
  ): { readonly changed: readonly HealthCheck[]; readonly revived: readonly HealthCheck[] } {
    const changed: HealthCheck[] = []
    const revived: HealthCheck[] = []
    for (const [id, at] of list) {
      const known = this.get(type, id)
      if (known === undefined) continue
      if (at <= known.lastSeenAt && !(goesBack && known.lastSeenAt > now)) continue
      const isBack = known.status === 'dead' && now - at <= deadAfterMs
      const check = isBack
        ? this.put({ ...known, lastSeenAt: at, status: 'alive', since: now, reason: 'active again' })
        : this.put({ ...known, lastSeenAt: at })
      changed.push(check)
      if (isBack) revived.push(check)
    }
    return { changed, revived }
  }

  /** Returns the health records that changed. */
  mark(marks: readonly Mark[], at: number): readonly HealthCheck[] {
    const changed: HealthCheck[] = []
    for (const { type, id, status, reason } of marks) {
      const known = this.get(type, id)
      if (known !== undefined && known.status !== status)
        changed.push(this.put({ ...known, status, since: at, reason }))
    }
    return changed
  }

  /**
   * Returns the brokers, producers and consumers that count as alive but have exceeded their inactivity timeout. Each
   * call checks all brokers, and up to `CHECKED_PER_ROUND` live producers and as many consumers, round-robin.
   * @param heardSince when the leader started tracking activity; inactivity is counted from this time at the earliest,
   *   and also if the last-seen time is in the future
   */
  silent(
    now: number,
    {
      heardSince,
      deadAfterMs,
    }: {
      readonly heardSince: number
      readonly deadAfterMs: ClusterSettings['deadAfterMs']
    },
  ): readonly Mark[] {
    const marks: Mark[] = []
    const look = ({ type, id, status, lastSeenAt }: HealthCheck): void => {
      const silentMs = now - (lastSeenAt > now ? heardSince : Math.max(lastSeenAt, heardSince))
      if (status === 'alive' && silentMs > deadAfterMs[type])
        marks.push({ type, id, status: 'dead', reason: `silent for ${silentMs} ms` })
    }
    for (const check of this.#checks.broker.values()) look(check)
    for (const type of ['producer', 'consumer'] as const) {
      const alive = this.#alive[type]
      if (this.#turn[type].length === 0 || alive.size <= CHECKED_PER_ROUND) this.#turn[type] = [...alive]
      for (const id of this.#turn[type].splice(0, CHECKED_PER_ROUND))
        if (alive.has(id)) look(this.get(type, id)!)
    }
    return marks
  }

  #noteConsumer({ id, status }: HealthCheck): void {
    const ids = this.#recentlyDead
    if (status === 'alive') ids.delete(id)
    else if (this.#isWatched(id)) ids.add(id)
    if (ids.size > RECENTLY_DEAD_MAX) ids.delete(ids.values().next().value!)
  }
}
