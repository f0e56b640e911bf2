import { type Sluice, SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { table } from '../../terminal/text-table.js'
import { bytesText, counted, durationText } from '../../terminal/amount-text.js'

export interface PlannedMove {
  readonly partition: string
  readonly from: readonly number[]
  readonly to: readonly number[]
  readonly bytes: number
  readonly state: string
  readonly reason?: string
}

export interface Plan {
  readonly rebalance_id: number
  readonly reason: string
  readonly broker_id?: number
  readonly state: 'running' | 'cancelling' | 'cancelled' | 'done' | 'incomplete'
  readonly moves_total: number
  readonly moves_by_state: Readonly<Record<string, number>>
  readonly bytes: number
  readonly bytes_done: number
  readonly expected_ms: number
  readonly moves: readonly PlannedMove[]
}

const MOVES_SHOWN_MAX = 20
const POLL_MS = 500
/** A shorter estimate would be printed as 0 s. */
const ESTIMATE_MS_MIN = 50
/** This reason is replicated state, so every version words it alike. */
const DELETED = 'the partition is gone'

export async function newestPlan(sluice: Sluice): Promise<Plan | undefined> {
  try {
    return (await sluice.request('GET', '/rebalance')) as unknown as Plan
  } catch (error) {
    if (error instanceof SluiceError && error.code === 'PLAN_NOT_FOUND') return undefined
    throw error
  }
}

export function isOver({ state }: Plan): boolean {
  return state === 'cancelled' || state === 'done' || state === 'incomplete'
}

/** Returns true if the estimate of the remaining time has run out. */
export function isOverdue({ expected_ms: leftMs }: Plan): boolean {
  return leftMs < ESTIMATE_MS_MIN
}

export function moveLines(
  moves: readonly Pick<PlannedMove, 'partition' | 'from' | 'to' | 'bytes'>[],
): string[] {
  if (moves.length === 0) return []
  const rows = moves
    .slice(0, MOVES_SHOWN_MAX)
    .map(({ partition, from, to, bytes }) => [partition, from.join(', '), to.join(', '), bytesText(bytes)])
  const left = moves.length - rows.length
  return [
    ...table([['partition', 'from brokers', 'to brokers', 'to copy'], ...rows]),
    ...(left > 0 ? [`and ${left} more`] : []),
  ]
}

export function progressText(plan: Plan): string {
  const { moves_total: total, moves_by_state: states, bytes, bytes_done: copied, expected_ms: leftMs } = plan
  const done = `Plan ${plan.rebalance_id}: ${states['done'] ?? 0} of ${counted(total, 'move')} done`
  const copying = bytes === 0 ? '' : `, ${bytesText(copied)} of ${bytesText(bytes)} copied`
  return `${done}${copying}${isOver(plan) || isOverdue(plan) ? '' : `, about ${durationText(leftMs)} left`}`
}

/** Returns the failed moves of a finished plan. A large plan does not list them all, so `count` is an upper bound. */
export function failedMoves(plan: Plan): { readonly count: number; readonly listed: readonly PlannedMove[] } {
  const listed = plan.moves.filter(({ state, reason }) => state !== 'done' && reason !== DELETED)
  return { count: plan.moves_total - (plan.moves_by_state['done'] ?? 0) - deletedCount(plan), listed }
}

function deletedCount({ moves }: Plan): number {
  return moves.filter(({ reason }) => reason === DELETED).length
}

export function shortfallText(plan: Plan): string {
  const { rebalance_id: id, state } = plan
  if (state === 'cancelled') return `Plan ${id} was cancelled.`
  const { count, listed } = failedMoves(plan)
  if (count === 0)
    return `Plan ${id} has finished. It dropped ${counted(deletedCount(plan), 'move')} of deleted partitions.`
  const reasons = listed
    .slice(0, MOVES_SHOWN_MAX)
    .map(({ partition, state: its, reason }) => `${partition} ${its} (${reason ?? 'no reason'})`)
  const amount = `${count > listed.length ? 'up to ' : ''}${counted(count, 'move')}`
  const details =
    reasons.length > 0 ? `: ${reasons.join(', ')}` : `; see "sluice events --subject plan/${id}"`
  return `Plan ${id} has finished, but ${amount} did not succeed${details}.`
}

/**
 * Calls `look` repeatedly until it returns something other than undefined, and returns that value.
 * @param pauseMs delay between calls
 * @returns undefined if `signal` aborts first
 */
export async function poll<T>(
  look: () => Promise<T | undefined>,
  signal: AbortSignal,
  pauseMs = POLL_MS,
): Promise<T | undefined> {
  while (!signal.aborted) {
    const found = await look()
    if (found !== undefined) return found
    await delay(pauseMs, signal).catch(() => undefined)
  }
  return undefined
}

/** Wraps a function that prints lines, so that consecutive duplicate lines are printed once. */
export function onChange(say: (line: string) => void): (line: string) => void {
  let last = ''
  return (line) => {
    if (line !== last) say(line)
    last = line
  }
}
