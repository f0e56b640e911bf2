import type { JobStatus } from '@sluice/client'
import { RawJson } from '@sluice/foundation'
import { shortened } from '../../../terminal/text-table.js'

type Rows = readonly (readonly string[])[]

const FIELDS: Readonly<Record<string, (job: JobStatus) => string | undefined>> = {
  state: ({ state }) => state,
  attempts: ({ attempts }) => String(attempts),
  'max deliveries': ({ maxDeliveries }) => maxDeliveries?.toString(),
  stalls: ({ stalls }) => stalls?.toString(),
  priority: ({ priority }) => priority?.toString(),
  name: ({ name }) => name,
  key: ({ key }) => key,
  'dedup key': ({ dedupKey }) => dedupKey,
  worker: ({ worker }) => worker,
  published: ({ publishedAt }) => timeOf(publishedAt),
  started: ({ startedAt }) => timeOf(startedAt),
  finished: ({ finishedAt }) => timeOf(finishedAt),
  'deliver at': ({ deliverAt }) => timeOf(deliverAt),
  'expires at': ({ expiresAt }) => timeOf(expiresAt),
  'retry at': ({ retryAt }) => timeOf(retryAt),
  progress: ({ progress, progressText }) => progressText ?? JSON.stringify(progress),
  'last error': ({ error }) => error,
  'error before expiry': ({ lastError }) => lastError,
  result: ({ result, resultText }) => resultText ?? JSON.stringify(result),
  'result error': ({ resultError }) => resultError,
  message: ({ messagePreview }) => messagePreview,
}

/** Returns a row for each field that the job has, with its whole value. */
export function statusRows(job: JobStatus): Rows {
  const rows = fieldsOf([job]).map(([name, read]) => [name, read(job)!])
  const stack = job.stack?.split('\n').map((line, i) => [i === 0 ? 'stack' : '', line]) ?? []
  return [['id', job.id], ['group', job.group], ...rows, ...stack]
}

export function listRows(jobs: readonly JobStatus[]): Rows {
  const fields = fieldsOf(jobs)
  return [
    ['id', ...fields.map(([name]) => name)],
    ...jobs.map((job) => [job.id, ...fields.map(([, read]) => shortened(read(job) ?? '-'))]),
  ]
}

/**
 * Gives the fields their names in the HTTP API, which `--json` uses in every command. Those are the client library's names in snake
 * case. The fields with a name of one word are printed first.
 */
export function jobJson({ id, receiptId, progressText, resultText, ...others }: JobStatus): object {
  const fields = Object.entries({
    ...others,
    ...(progressText !== undefined && { progress: new RawJson(progressText) }),
    ...(resultText !== undefined && { result: new RawJson(resultText) }),
  }).map(([key, value]) => [key.replaceAll(/[A-Z]/g, '_$&').toLowerCase(), value] as const)
  return {
    job_id: id,
    receipt_id: receiptId,
    ...Object.fromEntries(fields.filter(([name]) => !name.includes('_'))),
    ...Object.fromEntries(fields.filter(([name]) => name.includes('_'))),
  }
}

/** Returns the sentence that follows the report of a cancellation, or an empty string. */
export function otherGroupsText(groups: readonly string[] | undefined): string {
  return groups === undefined
    ? ''
    : ` Delayed jobs are cancelled for every group, so this also affects: ${groups.join(', ')}.`
}

function fieldsOf(jobs: readonly JobStatus[]): readonly (readonly [string, (typeof FIELDS)[string]])[] {
  return Object.entries(FIELDS).filter(([, read]) => jobs.some((job) => read(job) !== undefined))
}

function timeOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString()
}
