import type { PauseScheduleCall, RecordRunCall } from '@sluice/contracts'
import {
  BrokerError,
  scheduledBytes,
  type ScheduledMessage,
  type ScheduleEntry,
  scheduleIdOf,
} from '@sluice/domain'
import { laterTime } from '@sluice/foundation'
import type { IndexedMessage } from '@sluice/partition'
import { redefined, withPause, withRun } from './schedule-transitions.js'
import type { ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** Changes the recurring schedule with a name, or removes the delayed message or the schedule with it. */
export type ScheduleEdit =
  | { readonly kind: 'set'; readonly name: string; readonly message: ScheduledMessage }
  | ({ readonly kind: 'pause' } & PauseScheduleCall)
  | ({ readonly kind: 'run' } & RecordRunCall)
  | {
      readonly kind: 'cancel'
      readonly name: string
      readonly requestId: string
      readonly offset?: number | undefined
    }

export interface EditResult {
  /** False if the schedule already existed, or if the message to cancel was not waiting. */
  readonly isChanged: boolean
  /** The schedule after it was set, paused or resumed. */
  readonly schedule?: ScheduledMessage | undefined
}

/** An edit whose result is that of the first attempt with its request id. */
interface Deduplicated extends Pick<EditResult, 'schedule'> {
  readonly requestId: string
}

const BATCH_BYTES_MAX = 1024 * 1024

/** Returns the error for a new schedule if the log is full, given the net number that the batch has added so far. */
type RoomCheck = (addedCount: number) => BrokerError | undefined

/**
 * Applies edits in order, as one record batch.
 * @returns the results of the first edits: all of them, unless the messages that they name exceed one page
 */
export async function commitEdits(
  decision: ScheduleDecision,
  { messages, clock }: SchedulingParts,
  edits: readonly ScheduleEdit[],
  checkRoom: RoomCheck,
): Promise<readonly (EditResult | Error)[]> {
  const known = await messages.named(
    decision.state,
    edits.map(({ name }) => name),
  )
  const end = edits.findIndex(({ name }) => !known.has(name))
  const batch = new EditBatch(decision, known, checkRoom)
  const now = Math.floor(laterTime(clock))
  const results = []
  for (const edit of end === -1 ? edits : edits.slice(0, end)) {
    results.push(batch.apply(edit, now))
    if (batch.isFull) break
  }
  const offsets = await batch.commit()
  return results.map((result) => {
    if (result instanceof BrokerError || 'isChanged' in result) return result
    const offset = offsets.get(result.requestId)
    return offset instanceof Error ? offset : { isChanged: offset !== undefined, schedule: result.schedule }
  })
}

/** Collects the log entries of consecutive edits. Nothing may be awaited between the first edit and `commit`. */
class EditBatch {
  readonly #decision: ScheduleDecision
  readonly #indexed: ReadonlyMap<string, IndexedMessage | undefined>
  readonly #checkRoom: RoomCheck
  readonly #edited = new Map<string, ScheduledMessage | undefined>()
  readonly #entries: ScheduleEntry[] = []
  /** The request ids of all cancellations, pauses and resumes. */
  readonly #requestIds = new Set<string>()
  /** The index in `#entries` of each of them that has an effect, by request id. */
  readonly #effects = new Map<string, number>()
  readonly #cancelled: IndexedMessage[] = []
  #unindexed: ReadonlyMap<string, IndexedMessage | undefined> | undefined
  #addedCount = 0
  #storedBytes = 0

  constructor(
    decision: ScheduleDecision,
    indexed: ReadonlyMap<string, IndexedMessage | undefined>,
    checkRoom: RoomCheck,
  ) {
    this.#decision = decision
    this.#indexed = indexed
    this.#checkRoom = checkRoom
  }

  /** A small edit, such as a pause, logs its whole schedule again. */
  get isFull(): boolean {
    return this.#storedBytes >= BATCH_BYTES_MAX
  }

  apply(edit: ScheduleEdit, now: number): EditResult | Deduplicated | BrokerError {
    switch (edit.kind) {
      case 'set':
        return this.#set(edit.name, edit.message, now)
      case 'pause':
        return this.#pause(edit, now)
      case 'run':
        return this.#recordRun(edit, now)
      case 'cancel':
        return this.#cancel(edit)
    }
  }

  #set(name: string, wanted: ScheduledMessage, now: number): EditResult | BrokerError {
    const known = this.#schedule(name)
    const full = known === undefined ? this.#checkRoom(this.#addedCount) : undefined
    if (full !== undefined) return full
    const message = redefined(known, wanted, now)
    const isChanged = known === undefined || contentOf(known) !== contentOf(message)
    if (!isChanged && known.details.setBy?.name === message.details.setBy?.name)
      return { schedule: known, isChanged }
    const shortage = this.#shortage()
    if (shortage !== undefined) return shortage
    if (known === undefined) this.#addedCount++
    this.#store(message)
    return { schedule: message, isChanged }
  }

  #pause({ name, requestId, isPaused }: PauseScheduleCall, now: number): Deduplicated | BrokerError {
    const known = this.#schedule(name)
    if (known === undefined)
      return new BrokerError(
        'SCHEDULE_NOT_FOUND',
        `the topic has no schedule with the id ${scheduleIdOf(name)}`,
        {
          field: 'schedule_id',
          outcome: 'no',
        },
      )
    const shortage = !isPaused && known.details.progress?.isPaused === true ? this.#shortage() : undefined
    if (shortage !== undefined) return shortage
    const schedule = this.#claim(requestId) ? withPause(known, isPaused, now) : known
    if (schedule !== known) {
      this.#effects.set(requestId, this.#entries.length)
      this.#store(schedule)
    }
    return { requestId, schedule }
  }

  #recordRun({ name, createdAt, run }: RecordRunCall, now: number): EditResult {
    const known = this.#schedule(name)
    if (known === undefined || known.details.progress?.createdAt !== createdAt) return { isChanged: false }
    const schedule = withRun(known, run, now)
    if (schedule !== known) this.#store(schedule)
    return { isChanged: schedule !== known }
  }

  #cancel({ name, requestId, offset }: ScheduleEdit & { readonly kind: 'cancel' }): Deduplicated {
    if (
      this.#claim(requestId) &&
      this.#isWaiting(name) &&
      (offset === undefined || this.#holdsKey(name, offset))
    ) {
      this.#effects.set(requestId, this.#entries.length)
      this.#entries.push({ kind: 'cancel', name })
      const message = this.#unindexed!.get(name) ?? this.#indexed.get(name)
      if (message !== undefined) this.#cancelled.push(message)
      this.#edited.set(name, undefined)
      this.#addedCount--
    }
    return { requestId }
  }

  /** Returns an offset for each request id whose edit had an effect, now or in an earlier attempt. */
  async commit(): ReturnType<ScheduleDecision['resolve']> {
    const { leader } = this.#decision
    this.#entries.push(...this.#decision.recordsOfCancelled(this.#cancelled))
    await (this.#entries.length > 0
      ? this.#decision.appendAs('cancellations', this.#entries, this.#effects)
      : leader.barrier())
    // Fencing a request id keeps a delayed attempt from cancelling a later message with the same name.
    return this.#decision.resolve(this.#requestIds)
  }

  /** An edit that adds work is rejected on its own, so that the others in its batch can still be committed. */
  #shortage(): BrokerError | undefined {
    const { shortage } = this.#decision.leader.replica
    return shortage === undefined
      ? undefined
      : new BrokerError('OVERLOADED', shortage, { component: 'broker' })
  }

  /** Returns false for a retry, which must change nothing. `commit` reports the result of its first attempt. */
  #claim(requestId: string): boolean {
    const isNew =
      !this.#requestIds.has(requestId) && this.#decision.leader.projection.keyOutcome(requestId) === undefined
    this.#requestIds.add(requestId)
    return isNew
  }

  #schedule(name: string): ScheduledMessage | undefined {
    return (this.#edited.has(name) ? this.#edited : this.#indexed).get(name)
  }

  #store(message: ScheduledMessage): void {
    this.#entries.push({ kind: 'add', message })
    this.#edited.set(message.name!, message)
    this.#storedBytes += scheduledBytes(message)
  }

  /** The committed row suffices, because no successor is proposed while it holds the key. */
  #holdsKey(name: string, offset: number): boolean {
    const row = this.#decision.leader.replica.heldKeys.get(scheduleIdOf(name))
    return row?.offset === offset && row.isCancelled !== true
  }

  #isWaiting(name: string): boolean {
    this.#unindexed ??= this.#decision.unindexed()
    const newest = [this.#edited, this.#unindexed, this.#indexed].find((messages) => messages.has(name))
    return newest?.get(name) !== undefined
  }
}

function contentOf({ key, value, details }: ScheduledMessage): string {
  return JSON.stringify([
    key && Buffer.from(key).toString('base64'),
    Buffer.from(value).toString('base64'),
    { ...details, setBy: undefined, progress: undefined },
  ])
}
