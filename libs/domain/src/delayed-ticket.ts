import { createHash } from 'node:crypto'
import type { ScheduledKey } from './schedule-entry.js'

/*
 * The ticket of a delayed message is `<base + sequence>.<due time>`, because released clients accept only two numbers of up
 * to 15 digits. All schedule logs count their sequences from 0, and a restore reuses them, so the base keeps the tickets
 * apart. It is 0 for a message that was published without the feature `ticketBases`.
 */
const BASE_MIN = 1e14
const BASE_RANGE = 8e14
/** Keeps the blocks of keyless tickets aligned with the sequences. */
const BASE_STEP = 256

export interface TicketPosition {
  /** Absent if the ticket is lower than all bases of the log. */
  readonly base: number | undefined
  readonly key: ScheduledKey
}

export function delayedTicket(sequence: number, dueAt: number, base = 0): string {
  return `${base + sequence}.${dueAt}`
}

/** Returns a ticket's two numbers, so the sequence includes the base. Returns `undefined` for a source's ticket. */
export function scheduledKeyOfTicket(ticket: string): ScheduledKey | undefined {
  const dot = ticket.indexOf('.')
  return dot === -1 ? undefined : [Number(ticket.slice(dot + 1)), Number(ticket.slice(0, dot))]
}

/** The inverse of `delayedTicket`, for a log with these bases. The message at that position can have another base. */
export function positionOfTicket(ticket: string, bases: readonly number[]): TicketPosition | undefined {
  const numbers = scheduledKeyOfTicket(ticket)
  if (numbers === undefined) return undefined
  const [dueAt, sum] = numbers
  const lower = bases.filter((base) => base <= sum)
  const base = lower.length === 0 ? undefined : Math.max(...lower)
  return { base, key: [dueAt, sum - (base ?? 0)] }
}

/** The result is part of the replicated metadata, so it must never change for a seed. */
export function ticketBaseOf(seed: string): number {
  const hash = createHash('sha256').update(seed).digest().readUIntBE(0, 6)
  return BASE_MIN + (hash % (BASE_RANGE / BASE_STEP)) * BASE_STEP
}
