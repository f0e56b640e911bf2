import { expectationOf, EXPECTATIONS, jobIdOf } from '../ledger.js'
import type { Lease, Swarm } from '../swarm.js'
import { jobFinding } from './accounting.js'

/**
 * Checks that a job is `failed` as soon as its final nack is confirmed, and records that.
 * @param mayHaveAttempts the nack may be final only because a retry would begin after the deadline
 */
export async function checkFinalNack(
  swarm: Swarm,
  lease: Lease,
  sentAt: number,
  mayHaveAttempts: boolean,
): Promise<void> {
  const { group, message, validUntil } = lease
  const { isOwed, mayRun } = EXPECTATIONS[expectationOf(group, message)]
  if (!isOwed || !mayRun || Date.now() >= validUntil) return
  const address = { topic: group.topic, group: group.name, job_id: jobIdOf(message.position!) }
  const { state, error, expires_at: expiresAt = 0 } = (await swarm.request('getJob', address)).job
  // `accountForJobs` checks whether retention was allowed to delete it.
  if (state === 'unknown') return
  // Such a job backs off until its deadline, and is `waiting` from its expiry until its dead letter is stored.
  if (mayHaveAttempts && expiresAt > sentAt && (state === 'retrying' || state === 'waiting')) return
  if (state !== 'failed')
    throw jobFinding('late-failure', group, message, `it is ${state} after its final nack`)
  // Retention may delete an expired job, unlike other failures.
  if (error === 'expired') return
  group.jobs.set(message.name, 'failed')
  group.letters.add(message.name)
}
