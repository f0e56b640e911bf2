import { type BrokerError, type ScheduledMessage, type ScheduleEntry, scheduleIdOf } from '@sluice/domain'
import type { ScheduleTurn } from './schedule-turn.js'
import type { SchedulingParts } from './scheduling-parts.js'

/** Sets the recurring schedule with a name, or removes the delayed message or the schedule with it. */
export type ScheduleEdit =
  | { readonly kind: 'set'; readonly name: string; readonly message: ScheduledMessage }
  | {
      readonly kind: 'cancel'
      readonly name: string
      readonly requestId: string
      readonly offset?: number | undefined
    }

export interface EditResult {
  /** False if the schedule already existed, or if the message to cancel was not waiting. */
  readonly isChanged: boolean
  /** The next tick of a schedule that was set. */
  readonly dueAt?: number
}

/** Returns the error for a new schedule if the log is full, given the net number that the batch has added so far. */
type RoomCheck = (addedCount: number) => BrokerError | undefined

/**
 * Applies edits in order, as one record batch.
 * @returns the results of the first edits: all of them, unless the messages that they name exceed one page
 */
export async function commitEdits(
  turn: ScheduleTurn,
  { messages }: SchedulingParts,
  edits: readonly ScheduleEdit[],
  checkRoom: RoomCheck,
): Promise<readonly (EditResult | BrokerError)[]> {
  const known = await messages.named(
    turn.state,
    edits.map(({ name }) => name),
  )
  const end = edits.findIndex(({ name }) => !known.has(name))
  const batch = new EditBatch(turn, known, checkRoom)
  const results = (end === -1 ? edits : edits.slice(0, end)).map((edit) =>
    edit.kind === 'set' ? batch.set(edit.name, edit.message) : batch.cancel(edit),
  )
  const cancelled = await batch.commit()
  return results.map((result) =>
    'requestId' in result ? { isChanged: cancelled.has(result.requestId) } : result,
  )
}

/** Collects the log entries of consecutive edits. Nothing may be awaited between the first edit and `commit`. */
class EditBatch {
  readonly #turn: ScheduleTurn
  readonly #indexed: ReadonlyMap<string, ScheduledMessage | undefined>
  readonly #checkRoom: RoomCheck
  readonly #edited = new Map<string, ScheduledMessage | undefined>()
  readonly #entries: ScheduleEntry[] = []
  /** The request ids of all cancellations. */
  readonly #requestIds = new Set<string>()
  /** The index in `#entries` of each cancellation that removes a message, by request id. */
  readonly #removals = new Map<string, number>()
  #unindexed: ReadonlyMap<string, ScheduledMessage | undefined> | undefined
  #addedCount = 0

  constructor(
    turn: ScheduleTurn,
    indexed: ReadonlyMap<string, ScheduledMessage | undefined>,
    checkRoom: RoomCheck,
  ) {
    this.#turn = turn
    this.#indexed = indexed
    this.#checkRoom = checkRoom
  }

  /**
   * A pending tick is kept unless the cron expression or the time zone changes, so a service that sets its schedules at
   * every start neither skips nor repeats a tick.
   */
  set(name: string, wanted: ScheduledMessage): EditResult | BrokerError {
    const known = (this.#edited.has(name) ? this.#edited : this.#indexed).get(name)
    if (known === undefined) {
      const full = this.#checkRoom(this.#addedCount)
      if (full !== undefined) return full
      this.#addedCount++
    }
    const message =
      known !== undefined && hasSameTicks(known, wanted) ? { ...wanted, dueAt: known.dueAt } : wanted
    const isChanged = known === undefined || contentOf(known) !== contentOf(message)
    if (isChanged || known.details.setBy?.name !== message.details.setBy?.name)
      this.#entries.push({ kind: 'add', message })
    this.#edited.set(name, message)
    return { dueAt: message.dueAt, isChanged }
  }

  /** A retry with the same request id changes nothing. `commit` reports the result of its first attempt. */
  cancel({ name, requestId, offset }: ScheduleEdit & { readonly kind: 'cancel' }): {
    readonly requestId: string
  } {
    const isNew =
      !this.#requestIds.has(requestId) && this.#turn.leader.projection.keyOutcome(requestId) === undefined
    this.#requestIds.add(requestId)
    if (isNew && this.#isWaiting(name) && (offset === undefined || this.#holdsKey(name, offset))) {
      this.#removals.set(requestId, this.#entries.length)
      this.#entries.push({ kind: 'cancel', name })
      this.#edited.set(name, undefined)
      this.#addedCount--
    }
    return { requestId }
  }

  /** Returns the request ids of the cancellations that removed a message, now or in an earlier attempt. */
  async commit(): Promise<ReadonlySet<string>> {
    const { leader } = this.#turn
    await (this.#entries.length > 0 ? this.#turn.append(this.#entries, this.#removals) : leader.barrier())
    const others = [...this.#requestIds].filter((id) => !this.#removals.has(id))
    // Fencing a request id keeps a delayed attempt from cancelling a later message with the same name.
    const outcomes = others.length > 0 ? await leader.appends.resolveKeys(others) : []
    return new Set([...this.#removals.keys(), ...others.filter((_, i) => outcomes[i]!.kind === 'stored')])
  }

  /** The committed row suffices, because no successor is proposed while it holds the key. */
  #holdsKey(name: string, offset: number): boolean {
    const row = this.#turn.leader.replica.heldKeys.get(scheduleIdOf(name))
    return row?.offset === offset && row.isCancelled !== true
  }

  #isWaiting(name: string): boolean {
    this.#unindexed ??= this.#turn.unindexed()
    const newest = [this.#edited, this.#unindexed, this.#indexed].find((messages) => messages.has(name))
    return newest?.get(name) !== undefined
  }
}

function hasSameTicks({ details: a }: ScheduledMessage, { details: b }: ScheduledMessage): boolean {
  return a.recurrence?.cron === b.recurrence?.cron && a.recurrence?.timeZone === b.recurrence?.timeZone
}

function contentOf({ key, value, details }: ScheduledMessage): string {
  return JSON.stringify([
    key && Buffer.from(key).toString('base64'),
    Buffer.from(value).toString('base64'),
    { ...details, setBy: undefined },
  ])
}
