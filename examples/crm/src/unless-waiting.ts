// Workaround: a unique job keeps its dedup key while it runs, so its successor gets a key that is derived from it.
import type { DelayOptions, Job, Sluice } from '@sluice/client'

/** Returns a job with this name that starts after the call began. It publishes one unless such a job is already queued, which can then run beside its predecessor. */
export async function publishUnlessWaiting(
  sluice: Sluice,
  topic: string,
  value: unknown,
  { name, ...options }: DelayOptions & { readonly name: string },
): Promise<Job> {
  for (let dedupKey = name; ;) {
    const receipt = await sluice.publish(topic, value, { ...options, dedupKey, dedupUntil: 'finished' })
    const job = sluice.job(receipt)
    if (receipt.duplicate !== true) return job
    const { state, id } = await job.status()
    if (['delayed', 'waiting', 'retrying'].includes(state)) return job
    dedupKey = `${name} after ${id}`
  }
}
