import { type Clock, type Random, Task, type WorkKind } from '@sluice/foundation'
import type { Findings } from './findings.js'
import { CheckCycle, rotated } from './check-cycle.js'
import type { StateCheck } from './state-check.js'
import type { StatePage } from './state-comparison.js'

/** The limits of the comparisons that one run adds to its turn. */
const URGENT = { countMax: 100, msMax: 2000 }
const STATE_SCRUB: WorkKind = { name: 'comparison of state', percent: 5, pauseMsMax: 900_000 }

interface StateScrubParts {
  readonly check: StateCheck
  readonly findings: Pick<Findings, 'unrepaired' | 'forgetState'>
  /** The Raft groups that this broker leads. */
  readonly ledGroups: () => readonly number[]
  readonly isMember: (groupId: number) => boolean
  /** Returns true if the Raft group is older than this process, so that its state was loaded from databases. */
  readonly wasLoaded: (groupId: number) => boolean
  readonly clock: Clock
  readonly random: Random
}

/**
 * Chooses the state to check. The Raft groups take turns, from a random one on. Unrepaired differences do not wait for
 * their turn, and neither does state that has not been compared since it was loaded.
 */
export class StateScrub {
  readonly #parts: StateScrubParts
  readonly #cycle = new CheckCycle<number>()
  /** The next page of each schedule log, for its next turn. */
  readonly #nextPages = new Map<number, StatePage>()
  readonly #compared = new Set<number>()
  #turnDueMs = 0
  #loadedDueMs = 0

  constructor(parts: StateScrubParts) {
    this.#parts = parts
  }

  async run(signal: AbortSignal): Promise<void> {
    const { check, findings, ledGroups, wasLoaded, clock, random } = this.#parts
    this.#forgetDeparted()
    const firstMs = clock.monotonic()
    const urgentTask = new Task(STATE_SCRUB, { clock })
    const due = firstMs < this.#loadedDueMs ? [] : ledGroups()
    const loaded = due.filter((groupId) => !this.#compared.has(groupId) && wasLoaded(groupId))
    const urgent = rotated([...findings.unrepaired, ...loaded.map((groupId) => ({ groupId }))], random)
    const endMs = firstMs + URGENT.msMax
    for (const page of urgent.slice(0, URGENT.countMax)) {
      if (signal.aborted || clock.monotonic() > endMs) break
      // A replica that is being repaired is closed.
      const found = await check.check(page).catch(() => undefined)
      if (found?.unchecked.length === 0) this.#compared.add(page.groupId)
    }
    const startedMs = clock.monotonic()
    // While a peer is down, these comparisons repeat.
    if (loaded.length > 0) this.#loadedDueMs = startedMs + urgentTask.pauseMs
    if (signal.aborted || startedMs < this.#turnDueMs) return
    const task = new Task(STATE_SCRUB, { clock })
    await this.#checkNext()
    this.#turnDueMs = clock.monotonic() + task.pauseMs
  }

  async #checkNext(): Promise<void> {
    const { check, ledGroups, random } = this.#parts
    const groupId = this.#cycle.next(ledGroups(), random)
    if (groupId === undefined) return
    await check.inspectSerially(groupId)
    const found = await check.check({ groupId })
    const later = this.#nextPages.get(groupId)
    const { next } = later === undefined ? found : await check.check(later)
    if (next === undefined) this.#nextPages.delete(groupId)
    else this.#nextPages.set(groupId, { groupId, schedulesFrom: next })
  }

  #forgetDeparted(): void {
    const { findings, isMember } = this.#parts
    for (const known of [this.#compared, this.#nextPages])
      for (const groupId of known.keys()) if (!isMember(groupId)) known.delete(groupId)
    for (const { groupId } of findings.unrepaired) if (!isMember(groupId)) findings.forgetState(groupId)
  }
}
