import type { KeyedJob, RpcRequest, RpcResponse } from '@sluice/contracts'
import { dedupKeyHash, labelOf, scheduledName, ticketOf } from '@sluice/domain'
import type { IndexedMessage } from '@sluice/partition'
import { moveOf } from './moved-delay.js'
import type { ScheduleTurn } from './schedule-turn.js'
import type { SchedulingParts } from './scheduling-parts.js'

type Wanted = RpcRequest<'FIND_DELAYED'>['request'][number]

/** `isReleasing` is true if a job that was not found may be in the newest round. */
export async function findWaiting(
  { state }: ScheduleTurn,
  { messages }: SchedulingParts,
  wanted: readonly Wanted[],
): Promise<{ readonly jobs: RpcResponse<'FIND_DELAYED'>; readonly isReleasing: boolean }> {
  const releasing = new Set(state.round?.keys.map(([, sequence]) => sequence))
  const byTicket = new Map<string, NonNullable<RpcResponse<'FIND_DELAYED'>[number]>>()
  const note = (message: IndexedMessage | undefined): void => {
    if (message === undefined || !isJob(message) || releasing.has(message.sequence)) return
    const { dueAt, sequence, details } = message
    const job = {
      dueAt,
      sequence,
      ticket: ticketOf(message),
      label: labelOf(message),
      cancelledFor: details.cancelledFor,
    }
    byTicket.set(job.ticket, job).set(details.ticket ?? job.ticket, job)
  }
  const missing = (): readonly Wanted[] => wanted.filter(({ ticket }) => !byTicket.has(ticket))
  const keys = wanted.flatMap(({ key }) => (key === undefined ? [] : [key]))
  const distinctKeys = [...new Map(keys.map((key) => [key.join(), key])).values()]
  if (keys.length > 0) for (const message of await messages.withKeys(state, distinctKeys)) note(message)
  for (const names = [...new Set(missing().flatMap(namesOf))]; names.length > 0;) {
    const named = await messages.named(state, names)
    for (const message of named.values()) note(message)
    names.splice(0, named.size)
  }
  const releasingNames = new Set(Object.values(state.round?.names ?? {}))
  return {
    jobs: wanted.map(({ ticket, label }) => {
      const job = byTicket.get(ticket)
      // Lists of version 0.6.0 omit the schedule id.
      return job !== undefined && (label === job.label || label === '') ? job : null
    }),
    isReleasing: missing().some(
      (one) => releasing.has(one.key?.[1] ?? -1) || namesOf(one).some((name) => releasingNames.has(name)),
    ),
  }
}

/** Adds the groups that have cancelled the jobs of held keys. A job may have moved since the index was read. */
export function withCancelledFor(turn: ScheduleTurn, jobs: readonly KeyedJob[]): readonly KeyedJob[] {
  let unindexed: ReturnType<ScheduleTurn['unindexed']> | undefined
  return jobs.map((job) => {
    if (!job.isHeld) return job
    const cancelledFor =
      job.offset < turn.state.indexedTo
        ? turn.groupCancellations.of(job.offset)
        : (unindexed ??= turn.unindexed()).get(scheduledName('keyed', job.hash))?.details.cancelledFor
    return { ...job, cancelledFor }
  })
}

/** A key is never used again, so a retry cannot move the job twice. The request id gives it the first attempt's result. */
export async function moveWaiting(
  turn: ScheduleTurn,
  { messages }: SchedulingParts,
  { key, dueAt, requestId }: RpcRequest<'MOVE_DELAYED'>['request'],
): Promise<RpcResponse<'MOVE_DELAYED'>> {
  const { leader, state } = turn
  const page = await messages.waiting(state, { from: key, until: key[0], countMax: 1 })
  const [message] = turn.withoutReplaced(page.filter((one) => one.sequence === key[1] && isJob(one)))
  if (message !== undefined) {
    const { entries, keys } = moveOf(message, dueAt, 0)
    await turn.append(entries, new Map([[requestId, 0]]), keys)
  }
  const [outcome] = await leader.appends.resolveKeys([requestId])
  return outcome!.kind === 'stored' ? { sequence: outcome!.baseOffset + 1 } : {}
}

function isJob({ details }: IndexedMessage): boolean {
  return (details.recurrence ?? details.cancelled) === undefined
}

/** Returns the names that the job can have if it was moved. */
function namesOf({ ticket, label }: Wanted): readonly string[] {
  const moved = scheduledName('moved', ticket)
  if (label === '') return [moved]
  // A unique job that has given up its key is named after its ticket.
  const keyed = [scheduledName('keyed', dedupKeyHash(label)), moved]
  // Only a dedup key can have this character, which PostgreSQL rejects.
  return label.includes('\0') ? keyed : [...keyed, scheduledName('delayed', label.toWellFormed())]
}
