import { BrokerError } from '@sluice/domain'
import { type Clock, messageOf, SerialQueue, Task, type WorkKind } from '@sluice/foundation'
import type { OffsetSpan } from '@sluice/partition'
import { type BatchRange, isDamage, type LocalStates, type Salvage, type Stores } from '@sluice/persistence'
import type { Logger } from 'pino'
import { DamageFindings, type Finding } from './damage-findings.js'
import { isIntactRange } from './intact-batches.js'
import type { OtherReplicas } from './other-replicas.js'
import { QuarantineReads } from './quarantine-reads.js'
import { type Damaged, repairRange } from './range-repair.js'
import { RepairAttempts } from './repair-attempts.js'

/** Further damage is found again once some has been repaired. */
const SUSPECTS_MAX = 1000
const SALVAGES_MAX = 5
const RETRY_MS = 2000
const LOST_RETRY_MS = 10_000
/** A replica that lags for longer may be waiting for a snapshot with the damaged batches. */
const LAGGING_MS_MAX = 10_000
/** A round starts no further repair after this time, because partitions wait for it to be opened. */
const ROUND_MS = 3000
/** The share limits the retries of a failed salvage, because flushes wait while it runs. */
const SALVAGE: WorkKind = { name: 'salvage', percent: 20 }

/** A range that was not read successfully, or not repaired. */
interface Suspect {
  readonly range: BatchRange
  readonly sinceMs: number
  dueMs: number
  /** The result of the last attempt. */
  readonly damaged?: Damaged
}

export interface DamageRepairParts {
  readonly stores: Stores
  readonly others: Pick<OtherReplicas, 'batches' | 'canReplaceState'>
  readonly local?: LocalStates
  /** The partitions in the write-ahead log. */
  readonly groupIds: () => Iterable<number>
  /** Called when this broker has skipped messages, or copied their gap from another replica. */
  readonly onSkipped?: (groupId: number, skipped: readonly OffsetSpan[]) => void
  /** Quarantines a partition's state before it is discarded. */
  readonly keepDamaged?: (groupId: number) => Promise<void>
  /** Resolves when the rewrite is committed. */
  readonly rewriteMetadata: () => Promise<void>
  /** Returns true if memory has every audit event since the cluster was created. */
  readonly hasAllAuditEvents?: () => boolean
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Repairs this broker's database. It first salvages the tables in which any statement has met a damaged page, which turns
 * unreadable rows into missing ones. It then copies the missing and damaged batches from other replicas, or from
 * the quarantined tables once they can be read again.
 *
 * A salvaged table counts as repaired only if it agrees with its indexes. A state table must also match its proofs, and a
 * partition that had failed them is loaded again. Copied batches are read back.
 */
export class DamageRepair {
  readonly findings: DamageFindings
  readonly #parts: DamageRepairParts
  readonly #quarantine: QuarantineReads
  readonly #attempts: RepairAttempts
  /** Exists while a salvage is halted. */
  #resumption: PromiseWithResolvers<void> | undefined
  /** The partitions whose state the running salvage may discard. */
  readonly #discarding = new Set<number>()
  readonly #suspects = new Map<string, Suspect>()
  /** The tables that the last salvage left damaged. */
  #unsalvaged: readonly Salvage[] = []
  /** The partitions that were loaded without the idempotency keys of their missing batches. */
  readonly #incomplete = new Map<number, { hasRegainedKeys: boolean }>()
  /** Initially true, because a restart may have interrupted a repair. */
  #mayHaveGaps = true
  #salvageDueMs = 0
  readonly #repairs = new SerialQueue()
  #round: Promise<void> | undefined
  #reload: (groupId: number) => void = () => undefined
  #giveUpKeys: (groupId: number) => void = () => undefined
  #retryLoad: (groupId: number) => void = () => undefined

  constructor(parts: DamageRepairParts) {
    this.#parts = parts
    this.#attempts = new RepairAttempts(parts.clock)
    this.findings = new DamageFindings(parts)
    this.#quarantine = new QuarantineReads(parts, (recovered) => {
      this.#mayHaveGaps = true
      for (const gap of recovered) this.#regained(gap.groupId)
      for (const gap of recovered)
        for (const suspect of this.#suspectsOf(gap.groupId))
          if (overlap(suspect.range, gap)) suspect.dueMs = 0
    })
  }

  /** Sets the listener for a partition whose replica must be reopened from the database. */
  onStale(listener: (groupId: number) => void): void {
    this.#reload = listener
  }

  /** Sets the listener for a partition whose missing batches were all skipped, so that a retry cannot duplicate them. */
  onSkipped(listener: (groupId: number) => void): void {
    this.#giveUpKeys = listener
  }

  /** Sets the listener for a partition that is no longer irreplaceable. */
  onReadable(listener: (groupId: number) => void): void {
    this.#retryLoad = listener
  }

  /** Runs `accept`, which returns the tables whose rows it gave up, while no repair runs. */
  giveUp(groupId: number, accept: () => Promise<readonly string[]>): Promise<readonly string[]> {
    return this.#repairs.run(async () => {
      if (await this.#parts.others.canReplaceState(groupId))
        throw new BrokerError('STATE_DAMAGED', 'Another replica has the state. Wait until it is copied.', {
          outcome: 'no',
        })
      const tables = await accept()
      this.#quarantine.resetBackoff()
      await this.#salvage()
      for (const table of tables) this.findings.note(`${groupId}`, { table, groupId, state: 'skipped' })
      return tables
    })
  }

  /** Schedules a check of the batch that contains an offset. */
  suspect(groupId: number, offset: number): void {
    if (this.#suspectsOf(groupId).some(({ range }) => range.from <= offset && offset < range.to)) return
    this.#add({ groupId, from: offset, to: offset + 1 })
  }

  isSuspect(groupId: number): boolean {
    return this.#suspectsOf(groupId).length > 0
  }

  /** Returns a partition's damage that has been confirmed and not repaired. */
  damageOf(groupId: number): readonly Damaged[] {
    return this.#suspectsOf(groupId).flatMap(({ damaged }) => damaged ?? [])
  }

  /** Set while a table's salvage has stopped or waits for disk space. It resolves when any such salvage has run. */
  get resumption(): Promise<void> | undefined {
    return this.#resumption?.promise
  }

  get irreplaceable(): readonly number[] {
    return this.#unsalvaged.flatMap(({ irreplaceable = [] }) => irreplaceable)
  }

  /** True if the partition's state is unreadable, and no other replica has been able to supply it. */
  isIrreplaceable(groupId: number, inTable?: string): boolean {
    return this.#unsalvaged.some(
      ({ table, irreplaceable }) => table === (inTable ?? table) && irreplaceable?.includes(groupId),
    )
  }

  /** While true, this broker must not offer its state, or all replicas could discard theirs by relying on each other. */
  mayDiscard(groupId: number): boolean {
    return this.#discarding.has(groupId)
  }

  /** Call it after a partition was loaded, so that it is loaded again once its gaps are filled. */
  loaded(groupId: number): void {
    if (this.#suspectsOf(groupId).length > 0) this.#incomplete.set(groupId, { hasRegainedKeys: false })
  }

  /** Runs the repairs that are due, or joins the running round. Returns no promise if there are none. */
  readonly run = (): Promise<void> | undefined => {
    if (this.#round === undefined && this.#isDue())
      this.#round = this.#repairs
        .run(() => this.#runRound())
        .finally(() => {
          this.#round = undefined
        })
    return this.#round
  }

  /** Reads a whole range, repairs it, and returns the damage that it had. */
  inspect(range: BatchRange, { skipsLost = false } = {}): Promise<readonly Damaged[]> {
    return this.#repairs.run(async () => {
      const found: Damaged[] = []
      // The table, its TOAST table and their indexes may each be damaged.
      for (let attempt = 1; ; attempt++)
        try {
          await this.#salvage()
          const isSuspect = this.#suspectsOf(range.groupId).some((suspect) => overlap(suspect.range, range))
          if (isSuspect || this.#suspects.size >= SUSPECTS_MAX) this.#quarantine.expedite()
          await this.#repair(range, { skipsLost, found })
          return found
        } catch (error) {
          if (!isDamage(error)) throw error
          if (attempt < SALVAGES_MAX) continue
          const reason = this.#unsalvaged.find(({ halt }) => halt !== undefined)?.failure
          if (reason === undefined) throw error
          throw new BrokerError('STORAGE_FAILED', `the database is damaged: ${reason}`, { cause: error })
        }
    })
  }

  #isDue(): boolean {
    const { stores, clock } = this.#parts
    if (this.#quarantine.isDue) return true
    if (!this.#mayHaveGaps && this.#suspects.size === 0 && !stores.damage.isReported()) return false
    const now = clock.monotonic()
    if (now >= this.#salvageDueMs && (this.#mayHaveGaps || stores.damage.isReported())) return true
    return [...this.#suspects.values()].some(({ dueMs }) => dueMs <= now)
  }

  async #runRound(): Promise<void> {
    const { clock } = this.#parts
    if (clock.monotonic() >= this.#salvageDueMs) await this.#salvage()
    const startedMs = clock.monotonic()
    for (const [key, suspect] of [...this.#suspects]) {
      if (clock.monotonic() - startedMs > ROUND_MS) break
      if (suspect.dueMs > startedMs || this.#suspects.get(key) !== suspect) continue
      const reason = this.#attempts.reasonToStop(key)
      if (reason !== undefined) {
        this.#keep({ ...suspect.range, state: 'repairing', reason }, suspect.sinceMs, 'stopped')
        continue
      }
      try {
        await this.#repair(suspect.range, { skipsLost: false, found: [] })
      } catch (error) {
        const damaged = { ...suspect.range, state: 'repairing', reason: messageOf(error) } as const
        this.#keep(suspect.damaged?.state === 'lost' ? suspect.damaged : damaged, suspect.sinceMs)
      }
    }
    await this.#quarantine.readIfDue().catch((err: unknown) => {
      this.#parts.logger.warn({ err }, 'could not read the quarantined tables; retrying')
    })
  }

  async #salvage(): Promise<void> {
    const { stores, others, groupIds, clock } = this.#parts
    const task = new Task(SALVAGE, { clock })
    this.#salvageDueMs = clock.monotonic() + RETRY_MS
    if (stores.damage.isReported()) {
      this.#mayHaveGaps = true
      const isReplaceable = async (groupId: number): Promise<boolean> => {
        this.#discarding.add(groupId)
        const hasCopy = await others.canReplaceState(groupId)
        if (hasCopy) await this.#parts.keepDamaged?.(groupId)
        else this.#discarding.delete(groupId)
        return hasCopy
      }
      const results = await stores.damage
        .salvage({ groupIds, local: this.#parts.local, isReplaceable }, this.#attempts)
        .finally(() => this.#discarding.clear())
      for (const { table } of this.#unsalvaged)
        if (!results.some((result) => result.table === table)) this.findings.forget(table)
      this.#noteHalts(results)
      const before = this.irreplaceable
      this.#unsalvaged = results.filter((result) => findingOf(result).state !== 'repaired')
      for (const result of results) this.#salvaged(result)
      for (const groupId of new Set(before)) if (!this.isIrreplaceable(groupId)) this.#retryLoad(groupId)
    }
    if (this.#mayHaveGaps) {
      for (const gap of await stores.damage.gaps({ groupIds })) {
        if (this.#suspects.size >= SUSPECTS_MAX) break
        if (!this.#suspectsOf(gap.groupId).some(({ range }) => overlap(range, gap))) this.#add(gap)
      }
      this.#mayHaveGaps = false
    }
    this.#salvageDueMs = this.#unsalvaged.length > 0 ? clock.monotonic() + RETRY_MS + task.pauseMs : 0
  }

  #noteHalts(results: readonly Salvage[]): void {
    const halted = new Set(results.flatMap(({ table, halt }) => (halt === undefined ? [] : table)))
    if (this.#unsalvaged.some(({ table, halt }) => halt !== undefined && !halted.has(table))) {
      this.#resumption?.resolve()
      this.#resumption = undefined
    }
    if (halted.size > 0) this.#resumption ??= Promise.withResolvers()
  }

  #salvaged(result: Salvage): void {
    const { table, hasLostEvents = false } = result
    const isPartial = hasLostEvents && this.#parts.hasAllAuditEvents?.() !== true
    const finding: Finding = isPartial ? { table, state: 'skipped' } : findingOf(result)
    const rewrite = result.isMetadata === true ? this.#parts.rewriteMetadata() : undefined
    if (rewrite !== undefined && finding.state === 'repaired') {
      this.findings.note(table, { table, state: 'repairing', reason: 'the metadata is being rewritten' })
      void rewrite.then(() => this.findings.note(table, finding))
    } else this.findings.note(table, finding, result.halt)
    if (findingOf(result).state === 'repaired' || result.hasFailedCheck === true)
      this.#quarantine.resetBackoff()
    for (const groupId of result.discarded ?? []) this.#reload(groupId)
  }

  /** @param found receives the damage, even if a later part of the range fails */
  async #repair(
    range: BatchRange,
    { skipsLost, found }: { readonly skipsLost: boolean; readonly found: Damaged[] },
  ): Promise<void> {
    const { groupId } = range
    const now = this.#parts.clock.monotonic()
    const known = this.#suspectsOf(groupId).filter((suspect) => overlap(suspect.range, range))
    const sinceMs = Math.min(now, ...known.map((suspect) => suspect.sinceMs))
    const whole = {
      groupId,
      from: Math.min(range.from, ...known.map((suspect) => suspect.range.from)),
      to: Math.max(range.to, ...known.map((suspect) => suspect.range.to)),
    }
    const awaitsLagging = !skipsLost && now - sinceMs < LAGGING_MS_MAX
    const parts = { ...this.#parts, quarantine: this.#quarantine }
    for await (const result of repairRange(parts, whole, { skipsLost, awaitsLagging })) {
      const damaged = await this.#checked(result)
      found.push(damaged)
      if (damaged.state === 'repaired') this.#regained(groupId)
      if (damaged.state === 'lost' || damaged.state === 'repairing') this.#keep(damaged, sinceMs)
      else this.findings.note(keyOf(damaged), damaged)
    }
    for (const suspect of known) {
      const key = keyOf(suspect.range)
      if (this.#suspects.get(key) !== suspect) continue
      this.#suspects.delete(key)
      this.findings.forget(key)
      // A salvaged table is dropped once it has no gaps left.
      this.#mayHaveGaps = true
    }
    const incomplete = this.#incomplete.get(groupId)
    if (incomplete === undefined || this.isSuspect(groupId)) return
    this.#incomplete.delete(groupId)
    if (skipsLost && found.length > 0 && !incomplete.hasRegainedKeys) this.#giveUpKeys(groupId)
    else this.#reload(groupId)
  }

  async #checked(result: Damaged): Promise<Damaged> {
    if (result.state !== 'repaired' || (await isIntactRange(this.#parts.stores.batches, result)))
      return result
    const failure = 'their new copy is damaged too'
    this.#attempts.record(keyOf(result), { failure })
    return { ...result, state: 'repairing', reason: failure }
  }

  #regained(groupId: number): void {
    const incomplete = this.#incomplete.get(groupId)
    if (incomplete !== undefined) incomplete.hasRegainedKeys = true
  }

  #add(range: BatchRange): void {
    if (this.#suspects.size >= SUSPECTS_MAX) return
    this.#suspects.set(keyOf(range), { range, sinceMs: this.#parts.clock.monotonic(), dueMs: 0 })
  }

  #keep(damaged: Damaged, sinceMs: number, halt?: Salvage['halt']): void {
    const { groupId, from, to, state } = damaged
    const key = keyOf(damaged)
    // The suspect moves to the end, so that every one gets a turn.
    if (!this.#suspects.delete(key) && this.#suspects.size >= 2 * SUSPECTS_MAX) return
    const dueMs = this.#parts.clock.monotonic() + (state === 'lost' ? LOST_RETRY_MS : RETRY_MS)
    this.#suspects.set(key, { range: { groupId, from, to }, sinceMs, dueMs, damaged })
    this.findings.note(key, damaged, halt)
  }

  #suspectsOf(groupId: number): readonly Suspect[] {
    return [...this.#suspects.values()].filter(({ range }) => range.groupId === groupId)
  }
}

function findingOf({ table, irreplaceable, failure }: Salvage): Finding {
  if (irreplaceable !== undefined) return { table, state: 'lost', groupId: irreplaceable[0] }
  return failure === undefined ? { table, state: 'repaired' } : { table, state: 'repairing', reason: failure }
}

function keyOf({ groupId, from }: BatchRange): string {
  return `${groupId} ${from}`
}

function overlap(a: BatchRange, b: BatchRange): boolean {
  return a.from < b.to && b.from < a.to
}
