import type { CancelScheduledCall, PauseScheduleCall, RecordRunCall, ScheduleSet } from '@sluice/contracts'
import {
  BrokerError,
  decodeRecords,
  type PublishRound,
  scheduledBytes,
  type ScheduledMessage,
  scheduledName,
  scheduleEntryOf,
  scheduleStateOf,
  type ScheduleUsage,
  topicOfScheduleLog,
} from '@sluice/domain'
import { delay, endedWithin, expiryTime, laterTime, SharedRun, systemClock } from '@sluice/foundation'
import type { ScheduleIndexState } from '@sluice/persistence'
import type { PartitionLeader, PartitionReplica } from '../replica/partition-replica.js'
import { DelayedRequests } from './delayed-requests.js'
import { LateDelays } from './late-delays.js'
import { LogCleaning } from './log-cleaning.js'
import { beginRound, type OpenRound, sendRound } from './publish-round.js'
import { ROUND_WAIT_MS, RoundWaits } from './round-waits.js'
import { commitEdits, type EditResult, type ScheduleEdit } from './schedule-edits.js'
import { ScheduleIndex } from './schedule-index.js'
import { CORRECTION_MS_MIN } from './schedule-transitions.js'
import { keyHashesOf, ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'
import { correctTicks } from './tick-correction.js'
import { DecisionBatcher } from './decision-batcher.js'
import type { LockPriority } from './index-lock.js'

const ROUND_MESSAGES_MAX = 1000
/** The minimum time between the starts of two rounds that are not full, so that a steady trickle shares its commits. */
const ROUND_GAP_MS = 20
/** A sent round is declared complete by the next one. If nothing is due within this time, an empty round does that. */
const IDLE_MS = 1000
const RETRY_MS = 250
/** Producers wait while this many entries are not indexed, because an unindexed message cannot be published on time. */
const INDEX_LAG_MAX = 10_000
const INDEX_WAIT_MS = 2000

/**
 * Runs one replica of a schedule log. Every replica keeps an index by due time, so that any can take over at once. The
 * leader also publishes the messages that are due, in rounds: it logs a round, sends the round's messages to the topic,
 * and then logs the next round.
 */
export class Scheduler {
  readonly replica: PartitionReplica
  readonly index: ScheduleIndex
  readonly lateDelays: LateDelays
  readonly roundWaits: RoundWaits
  readonly delayed: DelayedRequests
  readonly #parts: SchedulingParts
  readonly #cleaning: LogCleaning
  readonly #edits = new DecisionBatcher<ScheduleEdit, EditResult>(
    (decide) => this.#decide(decide),
    (decision, edits) => {
      if (edits.some(({ name }) => name.startsWith(scheduledName('recurring', ''))))
        this.#countedIn = undefined
      return commitEdits(decision, this.#parts, edits, (addedCount) => this.#limitError(addedCount))
    },
  )
  readonly #indexedState = new SharedRun(async () => this.#decide(({ state }) => Promise.resolve(state)))
  #keyUsage: readonly ScheduleUsage[] = []
  /** The leadership in which `#keyUsage` was counted, unless a schedule has been edited since. */
  #countedIn: PartitionLeader | undefined
  #running: Promise<void> | undefined
  #timer: NodeJS.Timeout | undefined
  /** The token of the last round that this scheduler has sent completely. */
  #sentToken: string | undefined
  /** The due time of the first message of the round that is being sent. */
  #sendingSince: number | undefined
  /** The monotonic time before which no work starts. */
  #pausedUntil = 0
  /** The leadership and the time at the last look at the clock. */
  #looked: { readonly leader: PartitionLeader; readonly at: number } | undefined
  /** The last schedule whose next tick was corrected, while a correction is in progress. */
  #correctedTo: string | undefined
  #isFailing = false
  #isClosed = false

  constructor(replica: PartitionReplica, parts: SchedulingParts) {
    this.replica = replica
    this.index = new ScheduleIndex(replica, parts)
    this.lateDelays = new LateDelays(replica, parts, (decide) => this.#decide(decide))
    this.roundWaits = new RoundWaits(this, parts.clock)
    this.delayed = new DelayedRequests(this, parts)
    this.#cleaning = new LogCleaning(this, parts)
    this.#parts = parts
  }

  /** How long the oldest due message has been waiting to be published, in milliseconds. */
  get latenessMs(): number {
    const { earliestDueAt } = this.index
    // The time is 0 until the leader has searched the index.
    const since = this.#sendingSince ?? (earliestDueAt > 0 ? earliestDueAt : Infinity)
    const { clock } = this.#parts
    return Math.max((expiryTime(clock) ?? clock.now()) - since, 0)
  }

  get keyUsage(): readonly ScheduleUsage[] {
    return this.#keyUsage
  }

  /** Counts the schedules of each access key, if they may have changed. @throws BrokerError NOT_LEADER */
  async countKeyUsage(): Promise<void> {
    const leader = this.replica.leader()
    if (this.#countedIn === leader || this.#isClosed) return
    await this.#decide(async ({ state }) => {
      this.#keyUsage = await this.#parts.messages.usageByKey(state)
      this.#countedIn = leader
    })
  }

  /** Starts whatever work is due. It is cheap if there is none. */
  wake(): void {
    if (this.#running !== undefined || this.#isClosed) return
    systemClock.clearTimeout(this.#timer)
    const waitMs = Math.max(this.#idleMs(), this.#pausedUntil - this.#parts.clock.monotonic())
    // Longer waits are covered by the broker's periodic call.
    if (waitMs > 0)
      this.#timer = waitMs <= IDLE_MS ? systemClock.setTimeout(() => this.wake(), waitMs) : undefined
    else
      this.#running = this.#work().then(() => {
        this.#running = undefined
        if (this.replica.isLeading) this.wake()
      })
  }

  /**
   * Waits until the log can take a producer's batch.
   * @returns the kind of write as which the batch may pass a limit, if it needs to
   * @throws BrokerError OVERLOADED, SCHEDULE_LIMIT
   */
  async admit(batch: Uint8Array): Promise<'cancellations' | undefined> {
    if (this.index.lag > INDEX_LAG_MAX)
      await endedWithin([this.index.upToDate(() => undefined).catch(() => delay(RETRY_MS))], INDEX_WAIT_MS)
    if (this.index.lag > 100 * INDEX_LAG_MAX)
      throw new BrokerError(
        'OVERLOADED',
        `the database is not indexing ${this.replica.info.name}; retry with backoff`,
        { component: 'broker' },
      )
    const full = this.#limitError(0)
    if ((full ?? this.replica.shortage) === undefined) return undefined
    if (decodeRecords(batch).every((record) => scheduleEntryOf(record).kind === 'cancel'))
      return 'cancellations'
    if (full !== undefined) throw full
    return undefined
  }

  /**
   * Waits for the round in flight if it has one of these dedup keys. Such a message may already be in the topic, or even
   * finished, so the schedule log cannot speak for it.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async awaitPublished(hashes: readonly string[]): Promise<void> {
    const { replica } = this
    const { clock } = this.#parts
    const rows = hashes.flatMap((hash) => replica.heldKeys.get(hash) ?? [])
    if (rows.length === 0) return
    const leader = replica.leader()
    const { round } = this.index.currentState ?? (await this.#indexedState.ask())
    const inFlight = new Set(keyHashesOf(round))
    const deadline = clock.monotonic() + ROUND_WAIT_MS
    while (rows.some((row) => inFlight.has(row.hash) && replica.heldKeys.get(row.hash) === row)) {
      const waitMs = Math.ceil(deadline - clock.monotonic())
      if (waitMs <= 0)
        throw new BrokerError(
          'OVERLOADED',
          `${replica.info.name} is still releasing the message with this dedup key; retry with backoff`,
          { component: 'broker', outcome: 'no' },
        )
      await leader.awaitEnd(replica.nextOffset, waitMs)
    }
  }

  /** Cancels a delayed message or deletes a schedule. Returns false if it was not waiting. */
  async cancel({ name, requestId, offset }: CancelScheduledCall, signal?: AbortSignal): Promise<boolean> {
    return (await this.#edits.add({ kind: 'cancel', name, requestId, offset }, signal)).isChanged
  }

  /**
   * Returns the next sequence, once every job that is published from then on will carry its sequence.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async sequenceEnd(): Promise<number> {
    const { replica } = this
    await replica.confirmedLeader()
    const { round: indexed } = await this.#indexedState.ask()
    await this.roundWaits.awaitSent(indexed)
    if (indexed?.hasSequences === true) return replica.nextOffset
    await this.#decide(async (decision) => {
      const { round } = decision.state
      if (round?.hasSequences === true) return
      if (this.isUnsent(round))
        throw new BrokerError('NOT_LEADER', `the leader of ${replica.info.name} has changed`)
      await decision.appendAs('cancellations', [
        { kind: 'round', round: decision.nextRound([], round?.at ?? 0) },
      ])
    })
    return replica.nextOffset
  }

  setSchedule(message: ScheduledMessage, signal?: AbortSignal): Promise<ScheduleSet> {
    return this.#editSchedule({ kind: 'set', name: message.name!, message }, signal)
  }

  /** Pauses or resumes a schedule. @throws BrokerError SCHEDULE_NOT_FOUND */
  pauseSchedule(call: PauseScheduleCall, signal?: AbortSignal): Promise<ScheduleSet> {
    return this.#editSchedule({ ...call, kind: 'pause' }, signal)
  }

  async recordRun(call: RecordRunCall): Promise<boolean> {
    return (await this.#edits.add({ ...call, kind: 'run' })).isChanged
  }

  /** True if the round has messages that may not be in the topic yet. */
  isUnsent(round: PublishRound | undefined): boolean {
    return round !== undefined && round.keys.length > 0 && round.token !== this.#sentToken
  }

  /** Returns the state of the index once it has every committed entry. @throws BrokerError NOT_LEADER */
  async indexedState(): Promise<ScheduleIndexState> {
    return this.index.currentState ?? this.#indexedState.ask()
  }

  async close(): Promise<void> {
    this.#isClosed = true
    systemClock.clearTimeout(this.#timer)
    await this.#running
    await this.#cleaning.close()
  }

  async #editSchedule(edit: ScheduleEdit, signal: AbortSignal | undefined): Promise<ScheduleSet> {
    const sizeBytes = edit.kind === 'set' ? scheduledBytes(edit.message) : 0
    const { schedule, isChanged } = await this.#edits.add(edit, signal, sizeBytes)
    return { dueAt: schedule!.dueAt, isChanged, state: scheduleStateOf(schedule!, this.#parts.clock.now()) }
  }

  /** Bypasses the queue of edits, because the next round waits for it. */
  async #recordRuns(runs: readonly RecordRunCall[]): Promise<void> {
    const edits = runs.map((run) => ({ ...run, kind: 'run' }) as const)
    while (edits.length > 0) {
      const results = await this.#decide(
        (decision) => commitEdits(decision, this.#parts, edits, () => undefined),
        'round',
      )
      edits.splice(0, results.length)
    }
  }

  /** Returns how long there is nothing to do, unless new entries arrive. */
  #idleMs(): number {
    const { index, replica } = this
    if (index.state === undefined || index.lag > 0) return 0
    if (!replica.isLeading) return Infinity
    const now = expiryTime(this.#parts.clock) ?? this.#parts.clock.now()
    this.#watchClock()
    if (this.#correctedTo !== undefined || index.doubted.needsCorrection) return 0
    if (index.cancelled.needsUpkeep) return 0
    if (this.isUnsent(index.state.round) || this.#shouldComplete(now)) return 0
    return Math.min(index.earliestDueAt, this.#cleaning.dueAt) - now
  }

  /** Starts to correct the schedules if the clock has been set back, in this leadership or before it. */
  #watchClock(): void {
    const now = laterTime(this.#parts.clock)
    const leader = this.replica.leader()
    const latest = this.#looked?.leader === leader ? this.#looked.at : this.replica.appendTime
    this.#looked = { leader, at: now }
    if (latest - now < CORRECTION_MS_MIN) return
    this.#correctedTo = ''
    this.#cleaning.resetTime()
  }

  async #work(): Promise<void> {
    const { clock, logger } = this.#parts
    const startedMs = clock.monotonic()
    try {
      let isFull = false
      const knowsTime = expiryTime(clock) !== undefined
      if (this.replica.isLeading && knowsTime) isFull = await this.#lead()
      else {
        this.#sendingSince = undefined
        await this.index.upToDate(() => undefined)
      }
      this.#pausedUntil = isFull ? 0 : startedMs + (knowsTime ? ROUND_GAP_MS : RETRY_MS)
      this.#isFailing = false
    } catch (err) {
      this.#pausedUntil = clock.monotonic() + RETRY_MS
      const isRoutine =
        err instanceof BrokerError && (err.code === 'NOT_LEADER' || err.code === 'TOPIC_NOT_FOUND')
      const level = isRoutine || this.#isFailing || this.#isClosed ? 'debug' : 'warn'
      logger[level](
        { err, partition: this.replica.info.name },
        'could not release scheduled messages; retrying',
      )
      this.#isFailing ||= !isRoutine
    }
  }

  /** Sends at most one round, and then does a step of the log's upkeep. Returns true if more messages are probably due. */
  async #lead(): Promise<boolean> {
    const { cancelled } = this.index
    const { clock } = this.#parts
    let isFull: boolean
    try {
      isFull = await this.#publishDue()
    } finally {
      if (cancelled.needsUpkeep)
        await this.#decide(
          (decision) => cancelled.keepUp(decision, topicOfScheduleLog(this.replica.info.topic)!),
          'round',
        )
    }
    const now = expiryTime(clock)
    if (now !== undefined && this.#cleaning.dueAt <= now)
      await this.#decide(async (decision) => {
        if (!this.isUnsent(decision.state.round)) await this.#cleaning.step(decision, now)
      }, 'round')
    return isFull
  }

  async #publishDue(): Promise<boolean> {
    const open = await this.#decide((decision) => this.#nextRound(decision), 'round')
    if (open?.endsSchedule === true) this.#countedIn = undefined
    if (open === undefined || open.messages.length === 0) return false
    this.#sendingSince = open.messages[0]!.dueAt
    try {
      await this.#recordRuns(await sendRound(this.#parts, this.replica.info, open))
    } catch (error) {
      if (!(error instanceof BrokerError) || error.code !== 'SOURCE_BEHIND') throw error
      await this.#decide((decision) => this.#repeatRound(decision, open), 'round')
      throw error
    }
    this.#sentToken = open.round.token
    this.#sendingSince = undefined
    // A page is cut at about 1 MiB, so a round of large messages is full too.
    return (
      open.messages.length === ROUND_MESSAGES_MAX ||
      this.#parts.clock.now() - open.messages.at(-1)!.dueAt > IDLE_MS
    )
  }

  /** Returns the round to send: the newest one if it may be incomplete, and otherwise a new one. */
  async #nextRound(decision: ScheduleDecision): Promise<OpenRound | undefined> {
    const { messages, clock } = this.#parts
    const { state } = decision
    const { round } = state
    if (this.isUnsent(round)) return { round: round!, messages: await messages.withKeys(state, round!.keys) }
    // Whatever follows may be rejected, and the last round must not stay open until then.
    if (this.replica.shortage !== undefined && (round?.keys.length ?? 0) > 0)
      return beginRound(decision, [], round!.at)
    if (this.#correctedTo !== undefined)
      this.#correctedTo = await correctTicks(decision, this.#parts, this.#correctedTo)
    const now = expiryTime(clock)
    if (now === undefined) return undefined
    this.#watchClock()
    if (this.index.doubted.needsCorrection) {
      await this.index.doubted.correct(decision, now)
      return undefined
    }
    const due = this.index.earliestDueAt <= now ? await this.index.first(state, now, ROUND_MESSAGES_MAX) : []
    return due.length > 0 || this.#shouldComplete(now) ? beginRound(decision, due, now) : undefined
  }

  /**
   * Logs a round again at a higher position. The topic can be ahead of the newest round only if a forced recovery has
   * lost later rounds of this log, in which case sending messages twice is better than never.
   */
  async #repeatRound(decision: ScheduleDecision, { round }: OpenRound): Promise<void> {
    if (decision.state.round?.token === round.token)
      await decision.append([
        { kind: 'round', round: decision.nextRound(round.keys, this.#parts.clock.now(), round) },
      ])
  }

  #shouldComplete(now: number): boolean {
    const round = this.index.state?.round
    if (keyHashesOf(round).length > 0) return true
    return (round?.keys.length ?? 0) > 0 && this.index.earliestDueAt > now + IDLE_MS
  }

  #limitError(addedCount: number): BrokerError | undefined {
    const { waitingMax } = this.#parts
    if (this.index.waitingCount + addedCount < waitingMax) return undefined
    return new BrokerError(
      'SCHEDULE_LIMIT',
      `the topic has reached its limit of ${waitingMax} scheduled messages (BROKER_SCHEDULED_MESSAGES_MAX)`,
      { component: 'broker' },
    )
  }

  #decide<T>(decide: (decision: ScheduleDecision) => Promise<T>, priority?: LockPriority): Promise<T> {
    return ScheduleDecision.run(this, this.#parts, decide, priority)
  }
}
