import type { JobStatus } from '@sluice/client'
import { shortened } from '../../../terminal/text-table.js'

type Rows = readonly (readonly string[])[]

const FIELDS: Readonly<Record<string, (job: JobStatus) => string | undefined>> = {
  state: ({ state }) => state,
  attempts: ({ attempts }) => String(attempts),
  key: ({ key }) => key,
  worker: ({ worker }) => worker,
  'deliver at': ({ deliverAt }) => timeOf(deliverAt),
  'retry at': ({ retryAt }) => timeOf(retryAt),
  progress: ({ progress }) => JSON.stringify(progress),
  'last error': ({ error }) => error,
  result: ({ result }) => JSON.stringify(result),
  'result error': ({ resultError }) => resultError,
}

/** Returns a row for each field that the job has, with its whole value. */
export function statusRows(job: JobStatus): Rows {
  const rows = fieldsOf([job]).map(([name, read]) => [name, read(job)!])
  return [['id', job.id], ['group', job.group], ...rows]
}

export function listRows(jobs: readonly JobStatus[]): Rows {
  const fields = fieldsOf(jobs)
  return [
    ['id', ...fields.map(([name]) => name)],
    ...jobs.map((job) => [job.id, ...fields.map(([, read]) => shortened(read(job) ?? '-'))]),
  ]
}

/** Gives the fields their names in the HTTP API, which `--json` uses in every command. */
export function jobJson({ id, resultError, retryAt, deliverAt, ...others }: JobStatus): object {
  return { job_id: id, ...others, result_error: resultError, retry_at: retryAt, deliver_at: deliverAt }
}

function fieldsOf(jobs: readonly JobStatus[]): readonly (readonly [string, (typeof FIELDS)[string]])[] {
  return Object.entries(FIELDS).filter(([, read]) => jobs.some((job) => read(job) !== undefined))
}

function timeOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString()
}
