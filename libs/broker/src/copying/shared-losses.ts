import { callRpc, RPC, type RpcResponse } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { type Clock, Task, type WorkKind } from '@sluice/foundation'
import type { MetadataState, PartitionInfo } from '@sluice/metadata'
import type { Stores } from '@sluice/persistence'
import type { RpcLink } from '@sluice/rpc'
import type { Logger } from 'pino'
import type { Log } from '../repair/accepted-state.js'
import type { DamageRepair } from '../repair/damage-repair.js'
import {
  canResume,
  intactCopiesOf,
  isLeaderless,
  leastDamaged,
  type LossReport,
  mostComplete,
} from '../repair/loss-reports.js'
import { stateDamaged, type StateRepair } from '../repair/state-repair.js'
import { type PartCopies, provenPositionOf } from './part-copies.js'

const REPORT_TIMEOUT_MS = 30_000
const COMBINING: WorkKind = { name: 'repair of shared losses', percent: 20, pauseMsMax: 30_000 }

interface Parts {
  readonly brokerId: number
  readonly stores: Pick<Stores, 'rewrites'>
  readonly repair: DamageRepair
  readonly states: StateRepair
  readonly partCopies: PartCopies
  readonly replicas: ReadonlyMap<number, unknown>
  readonly metadata: () => MetadataState
  readonly linkTo: (brokerId: number) => Pick<RpcLink, 'request'> | undefined
  readonly logOf: (groupId: number) => Log | undefined
  readonly clock: Clock
  readonly signal: AbortSignal
  readonly logger: Logger
}

interface Replicas {
  whileClosed<T>(groupId: number, run: () => Promise<T>): Promise<T>
}

/** Handles the partitions whose state is damaged on every replica. It combines their intact parts if that loses nothing. */
export class SharedLosses {
  readonly #parts: Parts
  /** The result of the last attempt, for as long as all replicas report damage. */
  readonly #attempts = new Map<
    number,
    { readonly lacking: readonly string[]; readonly reports: readonly LossReport[] }
  >()
  #dueMs = 0

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The partitions whose damaged state no replica has been able to replace. */
  get partitions(): readonly PartitionInfo[] {
    const { repair, states, metadata } = this.#parts
    const groupIds = new Set([...states.unloadable, ...repair.irreplaceable])
    return [...groupIds].flatMap((groupId) => metadata().partitionByGroup(groupId) ?? [])
  }

  /** Returns true if only an operator can resolve a partition's damage. */
  isFinal({ groupId, replicas }: PartitionInfo): boolean {
    return replicas.length === 1 ? this.#isLost(groupId) : this.#finalReports(groupId) !== undefined
  }

  hasLostOutcomes(info: PartitionInfo): boolean {
    return this.isFinal(info) && this.#parts.repair.isIrreplaceable(info.groupId, 'outcome_chunks')
  }

  /** If damage has stopped a partition, returns the broker from which to back it up. */
  sourceOfStopped(groupId: number): 'this' | number | undefined {
    const { states, metadata, brokerId } = this.#parts
    if (states.unloadable.has(groupId) && metadata().partitionByGroup(groupId)?.replicas.length === 1)
      return 'this'
    const reports = this.#finalReports(groupId)
    const source = reports !== undefined && isLeaderless(reports) ? mostComplete(reports).brokerId : undefined
    return source === brokerId ? 'this' : source
  }

  /** @throws BrokerError STATE_DAMAGED */
  checkNotStopped(groupId: number): void {
    const info =
      this.sourceOfStopped(groupId) === undefined
        ? undefined
        : this.#parts.metadata().partitionByGroup(groupId)
    if (info !== undefined) throw stateDamaged(info)
  }

  /** @throws BrokerError STORAGE_FAILED unless the partition's state is lost here */
  async report(groupId: number): Promise<RpcResponse<'LOSS_REPORT'>> {
    const { stores, logOf, replicas } = this.#parts
    const log = this.#isLost(groupId) ? logOf(groupId) : undefined
    const remains = log && (await stores.rewrites.remains(groupId, log.compactedIndex))
    if (log === undefined || remains === undefined || remains.damagedTables.length === 0)
      throw new BrokerError('STORAGE_FAILED', `this broker knows of no lost state of Raft group ${groupId}`, {
        outcome: 'no',
      })
    const { compactedIndex, lastIndex } = log
    return {
      damaged: remains.damagedTables,
      lacking: this.#attempts.get(groupId)?.lacking,
      isOpen: replicas.has(groupId),
      storedIndex: Math.max(provenPositionOf(remains)?.appliedIndex ?? 0, compactedIndex),
      compactedIndex,
      lastIndex,
      lastTerm: log.term(lastIndex) ?? 0,
    }
  }

  /** Attempts the repairs that are due. Returns no promise if there are none. */
  run(replicas: Replicas): Promise<void> | undefined {
    for (const groupId of this.#attempts.keys()) if (!this.#isLost(groupId)) this.#attempts.delete(groupId)
    const shared = this.partitions.filter((info) => info.replicas.length > 1)
    return shared.length > 0 && this.#parts.clock.monotonic() >= this.#dueMs
      ? this.#runRound(shared, replicas)
      : undefined
  }

  /**
   * Gives up the rows that this replica lacks, unless another would lose less. The other replicas then copy this one.
   * @param isChosen true if the operator has named this broker, which permits overwriting the others' intact tables
   * @throws BrokerError STATE_DAMAGED
   */
  async accept(
    info: PartitionInfo,
    replicas: Replicas,
    { isChosen }: { readonly isChosen: boolean },
  ): Promise<{ readonly tables: readonly string[] } | { readonly betterBroker: number }> {
    if (info.replicas.length === 1) return { tables: await this.#store(info, replicas) }
    const { brokerId } = this.#parts
    const reports = await this.#survey(info)
    if (reports === undefined)
      throw rejection(info, 'another replica may be intact. Start all of its brokers, and verify again')
    const best = leastDamaged(reports).brokerId
    if (!isChosen && best !== brokerId) return { betterBroker: best }
    if (!this.#canResume(reports))
      throw rejection(
        info,
        `broker ${brokerId} lags too far for the others to copy it. Keep broker ${best} instead`,
      )
    const others = reports.filter((report) => report.brokerId !== brokerId)
    const tables = await this.#store(info, replicas, (lost) => {
      const intact = intactCopiesOf(lost, others)
      if (isChosen || intact.length === 0) return
      const losses = reports.map((one) => `broker ${one.brokerId} lacks ${one.damaged.join(' and ')}`)
      throw rejection(
        info,
        `its replicas cannot be combined: ${losses.join(', ')}. Keeping broker ${brokerId} loses least, but overwrites the intact rows of ${intact.join(', and of ')}. To confirm that, add --keep-broker ${brokerId}`,
      )
    })
    return { tables }
  }

  async #runRound(partitions: readonly PartitionInfo[], replicas: Replicas): Promise<void> {
    const { clock, logger } = this.#parts
    const task = new Task(COMBINING, { clock })
    for (const info of partitions) {
      const reports = await this.#survey(info)
      const lacking =
        reports &&
        (await this.#combine(info, reports, replicas).catch((err: unknown) => {
          logger.warn({ partition: info.name, err }, "could not combine the replicas' state; retrying")
          return this.#ownOf(reports).damaged
        }))
      if (reports === undefined || lacking === undefined) this.#attempts.delete(info.groupId)
      else this.#attempts.set(info.groupId, { lacking, reports })
    }
    this.#dueMs = clock.monotonic() + task.pauseMs
  }

  /** Returns the tables that no replica can supply, or `undefined` after a repair. */
  async #combine(
    info: PartitionInfo,
    reports: readonly LossReport[],
    replicas: Replicas,
  ): Promise<readonly string[] | undefined> {
    const { stores, states, partCopies, logger } = this.#parts
    const log = states.logOfDamaged(info)
    const remains = await stores.rewrites.remains(info.groupId, log.compactedIndex)
    const { damagedTables } = await partCopies.complete(info, remains, log)
    if (damagedTables.length > 0 || !this.#canResume(reports)) return damagedTables
    await this.#store(info, replicas, (lost) => {
      if (lost.length > 0) throw rejection(info, `no operator has accepted the loss of ${lost.join(' and ')}`)
    })
    logger.info({ partition: info.name }, "repaired the state with other replicas' intact parts")
    return undefined
  }

  async #store(
    info: PartitionInfo,
    replicas: Replicas,
    check?: (lost: readonly string[]) => void,
  ): Promise<readonly string[]> {
    const { repair, states } = this.#parts
    const { groupId } = info
    const lost = await repair.giveUp(groupId, () =>
      states.acceptLoss(info, (run) => replicas.whileClosed(groupId, run), check),
    )
    this.#attempts.delete(groupId)
    return lost
  }

  /** Returns `undefined` unless every replica reports lost state. */
  async #survey({ groupId, replicas }: PartitionInfo): Promise<readonly LossReport[] | undefined> {
    const { brokerId, linkTo, signal } = this.#parts
    // A replica that is still being added has no say.
    if (!replicas.some((id) => id === brokerId)) return undefined
    const reports: LossReport[] = []
    for (const id of [...replicas.filter((one) => one !== brokerId), brokerId]) {
      const link = id === brokerId ? undefined : linkTo(id)
      const asked =
        id === brokerId
          ? this.report(groupId)
          : link && callRpc(link, RPC.LOSS_REPORT, { groupId }, { timeoutMs: REPORT_TIMEOUT_MS, signal })
      const report = await asked?.catch(() => undefined)
      if (report === undefined) return undefined
      reports.push({ ...report, brokerId: id })
    }
    return reports.sort((a, b) => a.brokerId - b.brokerId)
  }

  /** Returns the reports once every replica has failed to complete its state. */
  #finalReports(groupId: number): readonly LossReport[] | undefined {
    const reports = this.#attempts.get(groupId)?.reports
    return reports?.every(({ lacking }) => lacking !== undefined) === true && this.#isLost(groupId)
      ? reports
      : undefined
  }

  #canResume(reports: readonly LossReport[]): boolean {
    return canResume(this.#ownOf(reports), reports)
  }

  #ownOf(reports: readonly LossReport[]): LossReport {
    return reports.find(({ brokerId }) => brokerId === this.#parts.brokerId)!
  }

  #isLost(groupId: number): boolean {
    return this.#parts.states.unloadable.has(groupId) || this.#parts.repair.isIrreplaceable(groupId)
  }
}

function rejection({ name }: PartitionInfo, reason: string): BrokerError {
  return new BrokerError('STATE_DAMAGED', `Cannot give up the state of ${name}, because ${reason}.`, {
    outcome: 'no',
  })
}
