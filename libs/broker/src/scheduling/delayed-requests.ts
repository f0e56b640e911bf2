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
import { afterChange, labelOf, type PublishRound, scheduledBytes, ticketOf } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import type { IndexedMessage } from '@sluice/partition'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { cancelEach, cancelForGroups, cancelPage, cancelSelected } from './delayed-cancellation.js'
import {
  findWaiting,
  type MoveCall,
  type MoveResult,
  moveWaiting,
  publishingTest,
  type WantedJob,
  withCancelledFor,
} from './delayed-jobs.js'
import { promoteSelected } from './delayed-promotion.js'
import type { RoundWaits } from './round-waits.js'
import type { ScheduleIndex } from './schedule-index.js'
import { type RunDecision, ScheduleDecision } from './schedule-decision.js'
import { listScheduled } from './scheduled-list.js'
import type { SchedulingParts } from './scheduling-parts.js'
import { DecisionBatcher } from './decision-batcher.js'
import { WaitableDecisions } from './waitable-decisions.js'

/** In a large index, each job that is not found can cost a read, and the next round waits for the whole batch. */
const LOOKUPS_AT_ONCE = 200
/** Each call has the filters of all other groups. */
const GROUP_CANCELLATIONS_AT_ONCE = 100
const NO_VALUE = new Uint8Array(0)

interface Log {
  readonly replica: PartitionReplica
  readonly index: ScheduleIndex
  readonly roundWaits: RoundWaits
  wake(): void
  isUnsent(round: PublishRound | undefined): boolean
}

interface Lookup {
  readonly message: IndexedMessage | undefined
  /** The newest round, if the missing job may be in it. */
  readonly round: PublishRound | undefined
}

/**
 * Serves the requests about a schedule log's delayed jobs. Each kind has its own queue. A result includes every change
 * that was acknowledged before its request. All methods throw the `BrokerError` NOT_LEADER or OVERLOADED.
 */
export class DelayedRequests {
  readonly #log: Log
  readonly #parts: SchedulingParts
  readonly #lookups: DecisionBatcher<WantedJob, Lookup>
  readonly #heldLookups: DecisionBatcher<() => readonly KeyedJob[], readonly KeyedJob[]>
  readonly #moves: DecisionBatcher<MoveCall, MoveResult>
  readonly #cancellations: DecisionBatcher<CancelDelayedCall, CancelledDelayed>
  readonly #groupCancellations: DecisionBatcher<CancelForGroupCall, boolean>
  readonly #lists: WaitableDecisions
  readonly #bulkCancellations: WaitableDecisions
  readonly #promotions: WaitableDecisions

  constructor(log: Log, parts: SchedulingParts) {
    this.#log = log
    this.#parts = parts
    const runDecision: RunDecision = async (decide) => ScheduleDecision.run(log, parts, decide)
    const runConfirmed: RunDecision = async (decide) => {
      await log.replica.confirmedLeader()
      return runDecision(decide)
    }
    const { name } = log.replica.info
    this.#lookups = new DecisionBatcher(
      runConfirmed,
      (decision, all) => this.#lookUp(decision, all),
      LOOKUPS_AT_ONCE,
    )
    this.#heldLookups = new DecisionBatcher(
      runDecision,
      (decision, all) => Promise.resolve(all.map((lookUp) => withCancelledFor(decision, lookUp()))),
      LOOKUPS_AT_ONCE,
    )
    this.#moves = new DecisionBatcher(runDecision, (decision, calls) => moveWaiting(decision, parts, calls))
    this.#cancellations = new DecisionBatcher(runConfirmed, (decision, calls) =>
      cancelEach(decision, parts, calls),
    )
    this.#groupCancellations = new DecisionBatcher(
      runConfirmed,
      (decision, calls) => cancelForGroups(decision, parts, calls),
      GROUP_CANCELLATIONS_AT_ONCE,
    )
    this.#lists = new WaitableDecisions('list of delayed jobs', name, runConfirmed)
    this.#bulkCancellations = new WaitableDecisions('cancellation of delayed jobs', name, runConfirmed)
    this.#promotions = new WaitableDecisions('promotion of delayed jobs', name, runConfirmed)
  }

  /** If a job is not found, its round or its cancellation has stored its ticket. */
  async find(
    wanted: RpcRequest<'FIND_DELAYED'>['request'],
    signal?: AbortSignal,
  ): Promise<RpcResponse<'FIND_DELAYED'>> {
    const rounds = new Set<PublishRound | undefined>()
    const lookups = wanted.map(async ({ key, ticket, label }) => {
      const { message, round } = await this.#lookups.add({ key, job: { ticket, label } }, signal)
      rounds.add(round)
      if (message === undefined) return null
      const { dueAt, sequence, details } = message
      const { cancelledFor } = details
      return { dueAt, sequence, ticket: ticketOf(message), label: labelOf(message), cancelledFor }
    })
    const jobs = await Promise.all(lookups)
    for (const round of rounds) await this.#log.roundWaits.awaitSent(round)
    return jobs
  }

  /** Looks up held keys, with the groups that have cancelled their jobs. Call `awaitPublished` first, which updates the index. */
  async findHeld(lookUp: () => readonly KeyedJob[], signal?: AbortSignal): Promise<readonly KeyedJob[]> {
    const { state, groupCancellations } = this.#log.index
    if (state !== undefined && groupCancellations.count === 0) return lookUp()
    return this.#heldLookups.add(lookUp, signal)
  }

  async list(query: ScheduledQuery, signal?: AbortSignal): Promise<ScheduledPage> {
    const { index, roundWaits } = this.#log
    const messages = await this.#lookUpListed(query, signal)
    if (messages !== undefined)
      return { waitingCount: index.waitingCount, cancelledCount: index.cancelled.count, messages }
    if (query.kind !== 'named' && query.includesUnsent === true) await roundWaits.tryAwaitNewest()
    return listScheduled((decide) => this.#lists.run(decide, signal), this.#log, this.#parts, query)
  }

  async move(call: MoveCall, signal?: AbortSignal): Promise<MoveResult> {
    const moved = await this.#moves.add(call, signal)
    this.#log.wake()
    return moved
  }

  cancel(call: CancelDelayedCall, signal?: AbortSignal): Promise<CancelledDelayed> {
    if (call.key === undefined) return this.#cancellations.add(call, signal)
    return this.#cancelPage((decision) => cancelPage(decision, this.#parts, call), call, signal)
  }

  cancelSelected(call: CancelSelectedCall, signal?: AbortSignal): Promise<CancelledSelection> {
    return this.#cancelPage((decision) => cancelSelected(decision, this.#parts, call), call, signal)
  }

  /** A call that can be its operation's last returns once the promoted jobs are in the topic. */
  async promoteSelected(call: PromoteSelectedCall, signal?: AbortSignal): Promise<PromotedSelection> {
    const { dueAt, ...page } = await this.#promotions.run(
      (decision) => promoteSelected(decision, this.#parts, call),
      signal,
    )
    this.#log.wake()
    if (!call.isDryRun && (page.next === undefined || call.keys !== undefined))
      await afterChange(this.#log.roundWaits.awaitDue(dueAt))
    return page
  }

  /** Returns false if the job was not waiting. @throws BrokerError JOB_LIMIT */
  cancelForGroup(call: CancelForGroupCall, signal?: AbortSignal): Promise<boolean> {
    return this.#groupCancellations.add(call, signal)
  }

  async #lookUp(decision: ScheduleDecision, wanted: readonly WantedJob[]): Promise<readonly Lookup[]> {
    await this.#log.index.cancelled.logWithdrawn(decision)
    const isPublishing = publishingTest(decision)
    return (await findWaiting(decision, this.#parts, wanted)).map((message, i) => ({
      message,
      round: message === undefined && isPublishing(wanted[i]!) ? decision.state.round : undefined,
    }))
  }

  /** Returns `undefined` if the query needs a page. A page of one is first looked up as one job. */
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
    cancel: (decision: ScheduleDecision) => Promise<Page>,
    { isDryRun }: { readonly isDryRun?: boolean | undefined },
    signal: AbortSignal | undefined,
  ): Promise<Page> {
    const { page, round } = await this.#bulkCancellations.run(
      async (decision) => ({ page: await cancel(decision), round: decision.state.round }),
      signal,
    )
    if (page.next !== undefined) return page
    const sent = this.#log.roundWaits.awaitSent(round)
    await (isDryRun === true ? sent : afterChange(sent))
    return page
  }
}
