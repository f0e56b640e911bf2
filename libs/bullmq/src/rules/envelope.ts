import type { DelayOptions, JobData, PerJobOptions } from '@sluice/client'
import type { JobsOptions, RepeatOptions } from 'bullmq'
import { DAY_MS } from '../queue/side-topic.js'
import { rejectUnsupported } from './option-table.js'

type StoredOptions = JobsOptions & { readonly repeat?: RepeatOptions }

/** The JSON in the header `bullmq`. A job's data is the message value, and its name is the header `name`. */
export interface Envelope {
  readonly opts: StoredOptions
  readonly timestamp?: number
}

type Headers = JobData['headers']

/** The highest `maxDeliveries` that the broker accepts. */
const DELIVERIES_MAX = 100

/** Parses the header `bullmq`. A message from a native producer, or with an invalid header, has an empty envelope. */
export function envelopeOf(headers: Headers = {}): Envelope {
  try {
    const envelope = JSON.parse(headers['bullmq'] ?? '{}') as Partial<Envelope>
    return { ...envelope, opts: envelope.opts ?? {} }
  } catch {
    return { opts: {} }
  }
}

/**
 * Returns a job's headers, priority and retry options, and throws for an unsupported option. The retry options are for
 * native workers, because a BullMQ worker computes each backoff.
 */
export function messageOptionsOf(
  name: string | number | null | undefined,
  envelope: Envelope,
): PerJobOptions & { readonly headers: Headers } {
  rejectUnsupported.job(envelope.opts)
  const { priority = 0, attempts = 0, backoff } = envelope.opts
  const { type, delay = 0 } =
    typeof backoff === 'number' ? { type: 'fixed', delay: backoff } : (backoff ?? {})
  return {
    headers: { name: String(name ?? ''), bullmq: JSON.stringify(envelope) },
    ...(Boolean(priority) && { priority: -priority }),
    ...(attempts > 1 && { maxDeliveries: Math.min(Math.ceil(attempts), DELIVERIES_MAX) }),
    ...(delay > 0 && {
      retryDelayMs: Math.min(Math.ceil(delay), DAY_MS),
      retryBackoff: type === 'exponential' ? 'exponential' : 'fixed',
      retryDelayMaxMs: DAY_MS,
    }),
  }
}

/** Returns the options with which the broker keeps a dedup key until its job finishes. */
export function uniqueJob(dedupKey: string): DelayOptions {
  return { dedupKey, dedupUntil: 'finished' }
}
