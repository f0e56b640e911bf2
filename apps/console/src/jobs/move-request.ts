import type { ResponseOf } from '@sluice/contracts'
import { ApiFailure, at, request } from '../api.js'
import type { Job } from '../responses.js'

/** Reschedules a delayed job, or promotes it without `deliverAt`. @throws ApiFailure */
export async function moveJob(
  { topic, group, job_id }: Job,
  isForAllGroups: boolean,
  deliverAt?: number,
): Promise<ResponseOf<'rescheduleJob'>> {
  const path = at('topics', topic, 'jobs', job_id, deliverAt === undefined ? 'promote' : 'reschedule')
  const fields = { group, deliver_at: deliverAt }
  try {
    return await request('POST', path, { ...fields, ...(isForAllGroups && { for_all_groups: true }) })
  } catch (error) {
    // 0.10.0 lacks the field, and always moves a job for every group. Remove this in the release after 0.11.0.
    if (!(error instanceof ApiFailure) || !error.message.includes('unknown field "for_all_groups"'))
      throw error
    return request('POST', path, fields)
  }
}
