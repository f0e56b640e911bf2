// Below feature level 11, the broker cannot discard a completed job, so the backend hides a removed job from BullMQ until retention deletes it.
import type { JobStatus } from '@sluice/client'
import { firstOf } from '../first-of.js'
import { ruleOf } from '../jobs/trims.js'
import type { Notes } from '../queue/notes.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { keepsNothing } from '../rules/keep.js'
import { timeOf } from '../rules/states.js'

/** Returns whether `remove()`, `clean()`, a trim or its own rule has removed this completed job. */
export function isHidden(notes: Notes, job: JobStatus): boolean {
  if (job.state !== 'completed') return false
  if (isCleaned(notes, job) || notes.get('removed', job.receiptId) === true) return true
  return keepsNothing(ruleOf(notes, job, 'completed'))
}

/** Returns whether the job completed before the cutoff that `hideBefore()` has stored. */
export function isCleaned(notes: Notes, job: JobStatus): boolean {
  return timeOf(job) < (notes.get('time', 'cleanedBefore') ?? 0)
}

/** Hides every job that has completed so far. */
export async function hideCompleted(queue: SharedQueue): Promise<void> {
  const [latest] = await firstOf(queue.native.jobs({ state: 'completed', order: 'finished', limit: 1 }))
  if (latest !== undefined) await hideBefore(queue, timeOf(latest) + 1)
}

/** Hides the jobs that completed before `time`, unless a later cutoff is already stored. */
export async function hideBefore({ notes }: SharedQueue, time: number): Promise<void> {
  await notes.refresh()
  if (time > (notes.get('time', 'cleanedBefore') ?? 0)) await notes.set('time', 'cleanedBefore', time)
}
