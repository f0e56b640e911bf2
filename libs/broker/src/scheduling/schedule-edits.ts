import type { ScheduledMessage } from '@sluice/domain'
import type { ScheduleTurn } from './schedule-turn.js'
import type { SchedulingParts } from './scheduling-parts.js'

/**
 * Removes the waiting message or the schedule with this name. Returns false if there is none, or its release has begun.
 * A retry with the same request id returns the same result, and changes nothing.
 */
export async function cancelScheduled(
  turn: ScheduleTurn,
  { messages }: SchedulingParts,
  { name, requestId }: { readonly name: string; readonly requestId: string },
): Promise<boolean> {
  const { replica, state } = turn
  const indexed = await messages.named(state, name)
  const isNew = replica.projection().keyOutcome(requestId) === undefined
  if (isNew && (indexed !== undefined || turn.unindexed().has(name))) {
    await turn.append([{ kind: 'cancel', name }], requestId)
    return true
  }
  // Fencing the request id keeps a delayed attempt from cancelling a later message with this name.
  const [outcome] = await replica.appends.resolveKeys([requestId])
  return outcome!.kind === 'stored'
}

/**
 * Creates or changes a recurring schedule. A pending tick is kept unless the cron expression or the time zone changes, so
 * a service that sets its schedules at every start neither skips nor repeats a tick.
 * @param checkRoom called before a new schedule is added
 * @returns the time of the next tick, and whether anything changed
 */
export async function setSchedule(
  turn: ScheduleTurn,
  { messages }: SchedulingParts,
  wanted: ScheduledMessage,
  checkRoom: () => void,
): Promise<{ readonly dueAt: number; readonly isChanged: boolean }> {
  const known = await messages.named(turn.state, wanted.name!)
  if (known === undefined) checkRoom()
  const message =
    known !== undefined && hasSameTicks(known, wanted) ? { ...wanted, dueAt: known.dueAt } : wanted
  const isChanged = known === undefined || contentOf(known) !== contentOf(message)
  await (isChanged ? turn.append([{ kind: 'add', message }]) : turn.replica.barrier())
  return { dueAt: message.dueAt, isChanged }
}

function hasSameTicks({ details: a }: ScheduledMessage, { details: b }: ScheduledMessage): boolean {
  return a.recurrence?.cron === b.recurrence?.cron && a.recurrence?.timeZone === b.recurrence?.timeZone
}

function contentOf({ key, value, details }: ScheduledMessage): string {
  return JSON.stringify([
    key && Buffer.from(key).toString('base64'),
    Buffer.from(value).toString('base64'),
    details,
  ])
}
