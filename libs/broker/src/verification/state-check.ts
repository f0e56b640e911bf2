import { type Clock, delay } from '@sluice/foundation'
import type { Findings } from './findings.js'
import {
  type Comparison,
  type ComparisonParts,
  compareState,
  reasonOf,
  replicasOf,
  type StatePage,
} from './state-comparison.js'

/** A longer repair continues in the background. */
const REPAIR_WAIT_MS = 15_000
const REPAIR_POLL_MS = 500

interface StateCheckParts extends ComparisonParts {
  readonly findings: Findings
  readonly clock: Clock
  readonly signal: AbortSignal
}

interface StateResult extends Comparison {
  readonly repaired: readonly number[]
}

type Inspection = Pick<Comparison, 'damaged' | 'unchecked'> & { readonly nextSlice?: number | undefined }

/** Compares the state of a Raft group's replicas, and replaces the minority's (ADR 70). */
export class StateCheck {
  readonly #parts: StateCheckParts

  constructor(parts: StateCheckParts) {
    this.#parts = parts
  }

  /** @throws BrokerError unless this broker's replica is open */
  async check(page: StatePage, { isRequested = false } = {}): Promise<StateResult> {
    const { findings } = this.#parts
    const found = await compareState(this.#parts, page)
    findings.resolveState(page, found)
    const repaired = await findings.settle(
      { subject: 'state', ...page },
      { ...found, isRequested },
      (broker) => this.#repair(page, broker, found.same),
    )
    return { ...found, repaired }
  }

  /** Makes every replica check what it has stored, or one slice of its broker's batches. */
  async inspect(groupId: number, slice?: number): Promise<Inspection> {
    const brokers = replicasOf(this.#parts.groupOf(groupId))
    const results = await Promise.all(brokers.map((broker) => this.#inspectAt(broker, groupId, slice)))
    return {
      nextSlice: results.flatMap(({ nextSlice }) => nextSlice ?? []).toSorted((a, b) => a - b)[0],
      damaged: results.flatMap(({ damaged }) => damaged),
      unchecked: results.flatMap(({ unchecked }) => unchecked),
    }
  }

  /** Like `inspect`, for the scrub. One replica works at a time, so that a majority can commit without delay. */
  async inspectSerially(groupId: number): Promise<void> {
    for (const broker of replicasOf(this.#parts.groupOf(groupId))) await this.#inspectAt(broker, groupId)
  }

  /** Repairs a replica that lost another vote, from those of its winners whose state is also the majority's. */
  async replace(groupId: number, broker: number, winners: readonly number[]): Promise<boolean> {
    const { same, different, unchecked } = await compareState(this.#parts, { groupId })
    const sources = winners.filter((winner) => same.includes(winner))
    if (sources.length === 0 || (different.length === 0 && same.length <= unchecked.length))
      throw new Error('no majority of the replicas has the same state')
    return this.#repair({ groupId }, broker, sources)
  }

  async #inspectAt(broker: number, groupId: number, slice?: number): Promise<Inspection> {
    try {
      const { damage, nextSlice } = await this.#parts.callsOf(broker).inspect({ groupId, slice })
      return { nextSlice, damaged: damage.map((reason) => ({ broker, reason })), unchecked: [] }
    } catch (error) {
      return { damaged: [], unchecked: [{ broker, reason: reasonOf(error) }] }
    }
  }

  /** Returns true if the replica soon matches its sources. */
  async #repair(page: StatePage, broker: number, sources: readonly number[]): Promise<boolean> {
    const { callsOf, findings, clock, signal } = this.#parts
    await callsOf(broker).repair({ groupId: page.groupId, sources })
    for (const endMs = clock.monotonic() + REPAIR_WAIT_MS; clock.monotonic() < endMs;) {
      await delay(REPAIR_POLL_MS, signal)
      // It fails while this broker's own replica is closed.
      const found = await compareState(this.#parts, page).catch(() => undefined)
      if (found === undefined) continue
      findings.resolveState(page, found)
      if (found.different.includes(broker)) return false
      if (found.same.includes(broker) && sources.some((source) => found.same.includes(source))) return true
    }
    return false
  }
}
