import type { Delayed, OutboxReceipt, Published } from '../publish/outgoing-message.js'
import { shown } from '../shown.js'
import { SluiceError } from '../sluice-error.js'

/** The result of `publish()`, a received message, or a job id. */
export type JobReceipt =
  | Pick<Published, 'partition' | 'offset' | 'timestamp'>
  | Delayed
  | OutboxReceipt
  | string

/** Identifies a job within its topic. */
export type JobKey = { readonly id: string } | { readonly dedupKey: string }

/** Identifies a job for `sluice.job()`. */
export type JobReference = JobReceipt | (JobKey & { readonly topic: string })

// The forms of a job id. They match the cluster's rules, because one malformed id would fail a request that waits for many
// jobs.
const POSITION = /^(?:([\w.-]{1,200})\.)?[1-9]\d{0,8}:\d{1,15}:-?\d{1,16}$/
const KEYED = /^key:.{1,200}$|^ticket:(?:[\da-f-]{36}|\d{1,15}\.\d{1,15}):.{0,200}$/s

export function isKeyId(id: string): boolean {
  return id.startsWith('key:')
}

export function isOutboxId(id: string): boolean {
  return /^ticket:[\da-f-]{36}:/.test(id)
}

export function mayBeInOutbox(id: string): boolean {
  return isKeyId(id) || isOutboxId(id)
}

export function isDelayedId(id: string): boolean {
  return /^ticket:[\d.]+:/.test(id)
}

/**
 * Returns the topic and the id of the job that an argument of `job()` refers to.
 * @param ownTopic the topic that the job must belong to
 * @throws SluiceError INVALID_REQUEST
 */
export function locateJob(
  reference: unknown,
  ownTopic?: string,
): { readonly topic: string; readonly id: string } {
  const fields = (typeof reference === 'string' ? { id: reference } : (reference ?? {})) as Readonly<
    Record<string, unknown>
  >
  const id = idOf(fields)
  if (typeof id !== 'string')
    throw invalid(
      `job() expects the result of publish(), a job id or { topic, dedupKey }, not ${shown(reference)}.`,
    )
  const position = POSITION.exec(id)
  if (position === null && !(KEYED.test(id) && id.isWellFormed()))
    throw invalid(
      `${shown(id)} is not a job id. Its form is <partition>:<offset>:<timestamp>, ticket:<ticket>:<dedup key> or key:<dedup key>.`,
    )
  const [topic, other] = new Set(
    [position?.[1], fields['topic'], ownTopic].filter((name) => name !== undefined),
  )
  if (typeof topic !== 'string') throw invalid(`The job id ${shown(id)} names no topic. Pass { topic, id }.`)
  if (other !== undefined) throw invalid(`Job ${id} belongs to topic ${topic}, not ${shown(other)}.`)
  return { topic, id }
}

function idOf({ id, partition, offset, timestamp, dedupKey }: Readonly<Record<string, unknown>>): unknown {
  if (offset !== undefined) return [partition, offset, timestamp].map(String).join(':')
  return id ?? (typeof dedupKey === 'string' ? `key:${dedupKey}` : undefined)
}

function invalid(message: string): SluiceError {
  return new SluiceError('INVALID_REQUEST', message, { retriable: false, outcome: 'no' })
}
