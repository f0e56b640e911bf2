// BullMQ knows a job by its tick id if a scheduler created it, or else by its custom id, or else by Sluice's receipt id.
import { createHash } from 'node:crypto'
import type { JobData } from '@sluice/client'
import type { JobsOptions } from 'bullmq'
import { envelopeOf } from './envelope.js'

/** The two forms of a receipt id: a position in a topic, and the ticket of a delayed or outbox job. */
const POSITION = /^(.+)\.[1-9]\d{0,8}:\d{1,15}:\d{1,16}$/
const TICKET = /^ticket:(?:[\da-f-]{36}|\d{1,15}\.\d{1,15}):.{0,200}$/s
const TICK = /^repeat:(.+):(\d{1,15})$/s

/** Returns the id by which BullMQ knows a job. */
export function idOf(
  receiptId: string,
  headers: JobData['headers'] = {},
  { opts } = envelopeOf(headers),
): string {
  const { 'schedule-id': schedulerId, 'scheduled-at': time } = headers
  if (schedulerId !== undefined && time !== undefined) return tickId(schedulerId, Date.parse(time))
  return customIdOf(opts) ?? receiptId
}

export function customIdOf({ jobId }: JobsOptions): string | undefined {
  return typeof jobId === 'string' && jobId !== '' ? jobId : undefined
}

/** Returns whether the id has the form of a receipt id of this topic. */
export function isReceiptId(id: string, topic: string): boolean {
  return POSITION.exec(id)?.[1] === topic || TICKET.test(id)
}

/** Returns a valid dedup key or schedule id for any string. */
export function keyOf(id: string): string {
  return Buffer.byteLength(id) <= 200 && id.isWellFormed()
    ? id
    : createHash('sha256').update(id).digest('hex')
}

/** Returns the key for a `deduplication.id`. The key has exactly one colon, which BullMQ rejects in a custom id, so the two cannot collide. */
export function deduplicationKeyOf(id: string | number): string {
  return keyOf(`deduplication:${String(id).replaceAll('%', '%25').replaceAll(':', '%3A')}`)
}

/** Returns BullMQ's id for the job that a scheduler creates at `time`. */
export function tickId(schedulerId: string, time: number): string {
  return `repeat:${schedulerId}:${time}`
}

export function parseTickId(id: string): { readonly schedulerId: string; readonly time: number } | undefined {
  const match = TICK.exec(id)
  return match === null ? undefined : { schedulerId: match[1]!, time: Number(match[2]) }
}

/** Returns the headers that the broker gives a schedule's tick at `time`. */
export function tickHeaders(schedulerId: string, time: number): Record<string, string> {
  return { 'schedule-id': schedulerId, 'scheduled-at': new Date(time).toISOString() }
}
