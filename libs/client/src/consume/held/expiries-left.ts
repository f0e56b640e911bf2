import type { MessageFields } from '../handler/received-message.js'

/** The fields of a delivery that show how close its job is to failing. */
export type AttemptFields = Pick<
  MessageFields,
  'delivery_count' | 'last_attempt' | 'max_deliveries' | 'stalls_left'
>

export interface GroupLimits {
  readonly deliveriesMax: number
  readonly stallsMax?: number | undefined
}

/**
 * Returns how many crashes a job survives, from this delivery on. With 0, a crash fails it. With 1, it must run alone
 * after a crash.
 */
export function expiriesLeft(job: AttemptFields, group: GroupLimits): number {
  if (job.stalls_left !== undefined) return job.stalls_left
  if (job.last_attempt === true) return 0
  if (group.stallsMax !== undefined) return group.stallsMax
  const deliveriesMax = job.max_deliveries ?? group.deliveriesMax
  // A job survives at least one crash, because a last attempt that crashes beside other messages is repeated alone.
  return deliveriesMax === 1 ? 0 : Math.max(deliveriesMax - (job.delivery_count ?? 1), 1)
}
