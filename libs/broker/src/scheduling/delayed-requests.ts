import type {
  CancelDelayedCall,
  CancelForGroupCall,
  CancelledDelayed,
  CancelledSelection,
  CancelSelectedCall,
  KeyedJob,
  PromotedSelection,
  PromoteSelectedCall,
  RpcRequest,
  RpcResponse,
  ScheduledPage,
  ScheduledQuery,
} from '@sluice/contracts'
import {
  afterChange,
  labelOf,
  type ReleaseRound,
  requireFeature,
  scheduledBytes,
  ticketOf,
} from '@sluice/domain'
import { Task } from '@sluice/foundation'
import type { IndexedMessage } from '@sluice/partition'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { cancelEach, cancelForGroups, cancelPage, cancelSelected } from './delayed-cancellation.js'
import {
  findWaiting,
  type MoveCall,
  type MoveResult,
  moveWaiting,
  releasingTest,
  type WantedJob,
  withCancelledFor,
} from './delayed-jobs.js'
import { promoteSelected } from './delayed-promotion.js'
import type { ReleaseWaits } from './release-waits.js'
import type { ScheduleIndex } from './schedule-index.js'
import { type RunTurn, ScheduleTurn } from './schedule-turn.js'
import { listScheduled } from './scheduled-list.js'
import type { SchedulingParts } from './scheduling-parts.js'
import { TurnBatcher } from './turn-batcher.js'
import { WaitableTurns } from './waitable-turns.js'

/** In a large index, each job that is not found can cost a read, and a release waits for the whole batch. */
const LOOKUPS_AT_ONCE = 200
/** Each call has the filters of all other groups. */
const GROUP_CANCELLATIONS_AT_ONCE = 100
const NO_VALUE = new Uint8Array(0)

interface Log {
  readonly replica: PartitionReplica
  readonly index: ScheduleIndex
  readonly releases: ReleaseWaits
  wake(): void
  isUnsent(round: ReleaseRound | undefined): boolean
}

interface Lookup {
  readonly message: IndexedMessage | undefined
  /** The newest round, if the missing job may be in it. */
  readonly round: ReleaseRound | undefined
}

/**
 * Serves the requests about a schedule log's delayed jobs. Each kind has its own queue. A result includes every change
 * that was acknowledged before its request. All methods throw the `BrokerError` NOT_LEADER or OVERLOADED.
 */
export class DelayedRequests {
  readonly #log: Log
  readonly #parts: SchedulingParts
  readonly #lookups: TurnBatcher<WantedJob, Lookup>
  readonly #heldLookups: TurnBatcher<() => readonly KeyedJob[], readonly KeyedJob[]>
  readonly #moves: TurnBatcher<MoveCall, MoveResult>
  readonly #cancellations: TurnBatcher<CancelDelayedCall, CancelledDelayed>
  readonly #groupCancellations: TurnBatcher<CancelForGroupCall, boolean>
  readonly #lists: WaitableTurns
  readonly #bulkCancellations: WaitableTurns
  readonly #promotions: WaitableTurns

  constructor(log: Log, parts: SchedulingParts) {
    this.#log = log
    this.#parts = parts
    const runTurn: RunTurn = async (decide) => ScheduleTurn.run(log, parts, decide)
    const runConfirmed: RunTurn = async (decide) => {
      await log.replica.confirmedLeader()
      return runTurn(decide)
    }
    const { name } = log.replica.info
    this.#lookups = new TurnBatcher(runConfirmed, (turn, all) => this.#lookUp(turn, all), LOOKUPS_AT_ONCE)
    this.#heldLookups = new TurnBatcher(
      runTurn,
      (turn, all) => Promise.resolve(all.map((lookUp) => withCancelledFor(turn, lookUp()))),
      LOOKUPS_AT_ONCE,
    )
    this.#moves = new TurnBatcher(runTurn, (turn, calls) => moveWaiting(turn, parts, calls))
    this.#cancellations = new TurnBatcher(runConfirmed, (turn, calls) => cancelEach(turn, parts, calls))
    this.#groupCancellations = new TurnBatcher(
      runConfirmed,
      (turn, calls) => cancelForGroups(turn, parts, calls),
      GROUP_CANCELLATIONS_AT_ONCE,
    )
    this.#lists = new WaitableTurns('list of delayed jobs', name, runConfirmed)
    this.#bulkCancellations = new WaitableTurns('cancellation of delayed jobs', name, runConfirmed)
    this.#promotions = new WaitableTurns('promotion of delayed jobs', name, runConfirmed)
  }

  /** If a job is not found, its release or cancellation has stored its ticket. */
  async find(
    wanted: RpcRequest<'FIND_DELAYED'>['request'],
    signal?: AbortSignal,
  ): Promise<RpcResponse<'FIND_DELAYED'>> {
    const rounds = new Set<ReleaseRound | undefined>()
    const lookups = wanted.map(async ({ key, ticket, label }) => {
      const { message, round } = await this.#lookups.add({ key, job: { ticket, label } }, signal)
      rounds.add(round)
      if (message === undefined) return null
      const { dueAt, sequence, details } = message
      const { cancelledFor } = details
      return { dueAt, sequence, ticket: ticketOf(message), label: labelOf(message), cancelledFor }
    })
    const jobs = await Promise.all(lookups)
    for (const round of rounds) await this.#log.releases.awaitSent(round)
    return jobs
  }

  /** Looks up held keys, with the groups that have cancelled their jobs. Call `awaitRelease` first, which updates the index. */
  async findHeld(lookUp: () => readonly KeyedJob[], signal?: AbortSignal): Promise<readonly KeyedJob[]> {
    const { state, groupCancellations } = this.#log.index
    if (state !== undefined && groupCancellations.count === 0) return lookUp()
    return this.#heldLookups.add(lookUp, signal)
  }

  async list(query: ScheduledQuery, signal?: AbortSignal): Promise<ScheduledPage> {
    const { index, releases } = this.#log
    const messages = await this.#lookUpListed(query, signal)
    if (messages !== undefined)
      return { waitingCount: index.waitingCount, cancelledCount: index.cancelled.count, messages }
    if (query.kind !== 'named' && query.includesUnsent === true) await releases.tryAwaitNewest()
    return listScheduled((decide) => this.#lists.run(decide, signal), this.#log, this.#parts, query)
  }

  async move(call: MoveCall, signal?: AbortSignal): Promise<MoveResult> {
    const moved = await this.#moves.add(call, signal)
    this.#log.wake()
    return moved
  }

  /** @throws BrokerError UNSUPPORTED_VERSION */
  async cancel(call: CancelDelayedCall, signal?: AbortSignal): Promise<CancelledDelayed> {
    const { featureLevel } = this.#log.replica
    requireFeature(featureLevel, 'bulkCancel', 'Cancelling delayed jobs without their dedup key')
    if (call.key === undefined) return this.#cancellations.add(call, signal)
    return this.#cancelPage((turn) => cancelPage(turn, this.#parts, call), call, signal)
  }

  cancelSelected(call: CancelSelectedCall, signal?: AbortSignal): Promise<CancelledSelection> {
    return this.#cancelPage((turn) => cancelSelected(turn, this.#parts, call), call, signal)
  }

  /** A call that can be its operation's last returns once the promoted jobs are in the topic. */
  async promoteSelected(call: PromoteSelectedCall, signal?: AbortSignal): Promise<PromotedSelection> {
    const { dueAt, ...page } = await this.#promotions.run(
      (turn) => promoteSelected(turn, this.#parts, call),
      signal,
    )
    this.#log.wake()
    if (!call.isDryRun && (page.next === undefined || call.keys !== undefined))
      await afterChange(this.#log.releases.awaitDue(dueAt))
    return page
  }

  /** Returns false if the job was not waiting. @throws BrokerError JOB_LIMIT */
  cancelForGroup(call: CancelForGroupCall, signal?: AbortSignal): Promise<boolean> {
    return this.#groupCancellations.add(call, signal)
  }

  async #lookUp(turn: ScheduleTurn, wanted: readonly WantedJob[]): Promise<readonly Lookup[]> {
    await this.#log.index.cancelled.logWithdrawn(turn)
    const isReleasing = releasingTest(turn)
    return (await findWaiting(turn, this.#parts, wanted)).map((message, i) => ({
      message,
      round: message === undefined && isReleasing(wanted[i]!) ? turn.state.round : undefined,
    }))
  }

  /** Returns `undefined` if the query needs a page. Managers before 0.8.0 ask for one job with a page of one. */
  async #lookUpListed(
    query: ScheduledQuery,
    signal: AbortSignal | undefined,
  ): Promise<readonly IndexedMessage[] | undefined> {
    if (query.kind !== 'waiting' || query.countMax !== 1 || query.lineage !== undefined) return undefined
    const { from, lookup } = query
    const { message } = await this.#lookups.add({ key: from, job: lookup?.job }, signal)
    if (message === undefined) return lookup && []
    const listed = lookup?.omitsValue === true ? { ...message, value: NO_VALUE } : message
    const kilobytes = Math.floor(scheduledBytes(listed) / 1024)
    if (kilobytes > 0) {
      // A whole batch can ask for one large message, and each response encodes it.
      const task = new Task('read of a delayed job', { owner: this.#log.replica.info.name, signal })
      if (task.isDue(kilobytes)) await task.yield()
    }
    return [listed]
  }

  async #cancelPage<Page extends Pick<CancelledDelayed, 'next'>>(
    cancel: (turn: ScheduleTurn) => Promise<Page>,
    { isDryRun }: { readonly isDryRun?: boolean | undefined },
    signal: AbortSignal | undefined,
  ): Promise<Page> {
    const { page, round } = await this.#bulkCancellations.run(
      async (turn) => ({ page: await cancel(turn), round: turn.state.round }),
      signal,
    )
    if (page.next !== undefined) return page
    const sent = this.#log.releases.awaitSent(round)
    await (isDryRun === true ? sent : afterChange(sent))
    return page
  }
}
