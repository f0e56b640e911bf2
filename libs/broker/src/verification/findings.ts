import type { BrokerStats } from '@sluice/contracts'
import { type Clock, invariant, messageOf } from '@sluice/foundation'
import type { BatchRange } from '@sluice/persistence'
import type { Logger } from 'pino'
import type { StatePage } from './state-comparison.js'
import type { Verdict, Vote } from './vote.js'

/** The limit for each subject. The scrub finds an evicted difference again. */
const FINDINGS_MAX = 100
/** The scrub stops after this many repairs that have left the same difference. */
const REPAIRS_MAX = 2
const STOPPED = 'repeated repairs did not help, so automatic ones have stopped'

/** Only job outcomes have a consumer. */
type Range = BatchRange & { readonly consumerId?: number }

type Place =
  | ({ readonly subject: 'state' } & StatePage)
  | ({ readonly subject: 'messages' | 'job outcomes'; readonly partition: string } & Range)

interface Difference extends Vote {
  /** The different brokers that have already repaired themselves. */
  readonly repaired?: readonly number[]
  /** True for an operator's comparison, which also retries a repair that has stopped. */
  readonly isRequested: boolean
}

interface Finding extends Vote {
  readonly at: number
  readonly monotonicMs: number
  isRepaired: boolean
  /** The offset up to which all replicas have since matched in the range. */
  matchedTo: number
  /** The repairs that have run since the replicas last matched here. */
  repairCount: number
  /** Why the difference is not being repaired. */
  failure?: string
}

/** The differences that this process has found between replicas, and the results of their repairs. */
export class Findings {
  readonly counts = { rangesChecked: 0, differences: 0, repairs: 0 }
  readonly #clock: Clock
  readonly #logger: Logger
  /** Oldest first. A Raft group's state has only its newest finding. */
  #findings: (Place & Finding)[] = []

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#clock = clock
    this.#logger = logger
  }

  get alarms(): readonly object[] {
    return this.#ranges.map(({ partition, from, to, different, isRepaired, at }) => {
      return { partition, from, to, brokers: different, repaired: isRepaired, at }
    })
  }

  get rangeStats(): NonNullable<BrokerStats['differences']> {
    return this.#ranges.map((one) => ({
      ...this.#statsOf(one),
      from: one.from,
      to: one.to,
      isRepaired: isResolved(one),
      ...(one.subject === 'job outcomes' && { isOfOutcomes: true }),
    }))
  }

  get stateStats(): NonNullable<BrokerStats['stateDifferences']> {
    return this.#states.map((one) => ({
      ...this.#statsOf(one),
      parts: one.parts,
      state: one.isRepaired ? 'repaired' : one.same.length > 0 ? 'repairing' : 'no-majority',
    }))
  }

  get unrepaired(): readonly StatePage[] {
    return this.#states.flatMap(({ groupId, schedulesFrom, isRepaired }) =>
      isRepaired ? [] : { groupId, schedulesFrom },
    )
  }

  /**
   * Records a difference, if there is one, and has the minority repaired in turn. Returns the repaired brokers.
   * @param repair returns true if the broker matches the majority afterwards, and throws if the repair cannot start
   */
  async settle(
    place: Place,
    { parts, same, different, repaired: before = [], isRequested }: Difference,
    repair: (broker: number) => Promise<boolean>,
  ): Promise<readonly number[]> {
    if (different.length === 0) return []
    const finding = this.#add(place, { parts, same, different })
    const repaired = [...before]
    for (const broker of same.length === 0 ? [] : different.filter((id) => !before.includes(id))) {
      invariant(!same.includes(broker), 'a replica is never among its own sources')
      if (!isRequested && finding.failure === STOPPED) break
      const isRepaired = await repair(broker).catch((err: unknown) => {
        this.#logger.warn({ err, ...place, broker }, 'could not repair a replica')
        finding.failure ??= messageOf(err)
      })
      if (isRepaired === false) finding.repairCount++
      if (isRepaired === true) repaired.push(broker)
      // The replica may still be closed, and closing another could cost the quorum.
      else if (place.subject !== 'messages') break
    }
    this.counts.repairs += repaired.length
    finding.isRepaired ||= repaired.length === different.length
    if (finding.isRepaired)
      this.#logger.error(
        place,
        `replicas had different ${place.subject}, and were repaired from the majority`,
      )
    return different.filter((broker) => repaired.includes(broker))
  }

  /** Call it if all replicas match in a range. */
  resolveRange({ groupId, consumerId, from, to }: Range, logStart = 0): void {
    for (const one of this.#ranges)
      if (one.groupId === groupId && one.consumerId === consumerId)
        if (from <= Math.max(one.from, one.matchedTo, logStart)) one.matchedTo = Math.max(one.matchedTo, to)
  }

  /** Ends a finding if a later comparison shows that its brokers match the others. */
  resolveState({ groupId, schedulesFrom }: StatePage, { same, different, unchecked }: Verdict): void {
    const known = this.#states.find((one) => one.groupId === groupId)
    if (known === undefined || known.schedulesFrom?.join() !== schedulesFrom?.join()) return
    const isCovered = !unchecked.some(({ broker }) => known.different.includes(broker))
    known.isRepaired ||= isCovered && same.length > unchecked.length && different.length === 0
  }

  forgetState(groupId: number): void {
    this.#findings = this.#findings.filter((one) => one.subject !== 'state' || one.groupId !== groupId)
  }

  get #ranges() {
    return this.#findings.filter((one) => one.subject !== 'state')
  }

  get #states() {
    return this.#findings.filter((one) => one.subject === 'state')
  }

  #statsOf({ groupId, same, different, failure, monotonicMs }: Place & Finding) {
    return {
      groupId,
      brokers: different,
      ageMs: this.#clock.monotonic() - monotonicMs,
      failure,
      isUndecided: same.length === 0,
    }
  }

  #add(place: Place, found: Vote): Finding {
    this.counts.differences++
    const previous = this.#findings.findLast(
      (one) => overlap(one, place) && one.different.some((broker) => found.different.includes(broker)),
    )
    const repairCount = previous === undefined || isResolved(previous) ? 0 : previous.repairCount
    const history = { repairCount, ...(repairCount >= REPAIRS_MAX && { failure: STOPPED }) }
    this.#logger.error({ ...place, ...found, ...history }, `replicas have different ${place.subject}`)
    if (place.subject === 'state') this.forgetState(place.groupId)
    const evicted = this.#findings.filter(({ subject }) => subject === place.subject).at(-FINDINGS_MAX)
    const times = { at: this.#clock.now(), monotonicMs: this.#clock.monotonic() }
    const finding = { ...place, ...found, ...times, ...history, isRepaired: false, matchedTo: 0 }
    this.#findings = [...this.#findings.filter((one) => one !== evicted), finding]
    return finding
  }
}

function isResolved(one: Place & Finding): boolean {
  return one.isRepaired || (one.subject !== 'state' && one.matchedTo >= one.to)
}

function overlap(a: Place, b: Place): boolean {
  if (a.groupId !== b.groupId) return false
  if (a.subject === 'state' || b.subject === 'state') return a.subject === b.subject
  return a.consumerId === b.consumerId && a.from < b.to && b.from < a.to
}
