import { pick } from '../pick.js'
import { Finding } from '../swarm/journal.js'
import { type Job, newTrack } from './history.js'
import type { QueueRun } from './run.js'

export const PUBLISHER_FEATURES = ['deliverAt', 'expiresAt', 'flood']
export const KEYS = ['ada', 'bob', 'eve']
export const KINDS = ['invoice', 'reminder']
/** Applications choose round times, so that many jobs are due at once. No seed lasts until the second. */
const DUE_STEPS_MS = [5000, 100 * 86_400_000]
const TIMES_TO_LIVE_MS = [1000, 4000, 15_000]
/** Exceeds the limits of a few dozen entries that a partition's state has. */
export const FLOOD_SIZE = 400
const BATCH_SIZE_MAX = 12

export function publishBatch(run: QueueRun, topic: string): Promise<Job[]> {
  return Promise.all(Array.from({ length: 1 + run.random.below(BATCH_SIZE_MAX) }, () => publish(run, topic)))
}

async function publish(run: QueueRun, topic: string): Promise<Job> {
  const stepMs = run.uses('deliverAt', 0.4) ? pick(run.random, DUE_STEPS_MS) : undefined
  const dueAt = stepMs && (Math.floor(Date.now() / stepMs) + 2) * stepMs
  const expires = run.uses('expiresAt', 0.4)
  const deadline = expires ? (dueAt ?? Date.now()) + pick(run.random, TIMES_TO_LIVE_MS) : undefined
  return send(run, { topic, key: pick(run.random, KEYS), dueAt, deadline })
}

/** Publishes many jobs to one partition. */
export async function flood(run: QueueRun, topic: string): Promise<void> {
  const fields = { topic, key: pick(run.random, KEYS), dueAt: undefined, deadline: undefined }
  await Promise.all(Array.from({ length: FLOOD_SIZE }, () => send(run, fields)))
}

async function send(run: QueueRun, fields: Pick<Job, 'topic' | 'key' | 'dueAt' | 'deadline'>): Promise<Job> {
  const job: Job = {
    ...fields,
    name: `<${++run.jobCount}>`,
    kind: pick(run.random, KINDS),
    isFaulty: run.chance(0.5),
    sentAt: Date.now(),
  }
  const { name, topic, key, kind, dueAt, deadline } = job
  run.jobs.set(name, job)
  for (const service of run.services) service.tracks.set(job, newTrack(service, job))
  const options = { key, headers: { kind }, deliverAt: dueAt, expiresAt: deadline }
  const { id } = run.client.job(await run.client.publish(topic, name, options))
  job.receipt = { id, at: Date.now() }
  const times = Object.entries({ due: dueAt, deadline }).flatMap(([label, at]) =>
    at === undefined ? [] : `, ${label} in ${at - Date.now()} ms`,
  )
  run.journal.add({ message: name }, `published to ${topic} as ${id}: ${key}, ${kind}${times.join('')}`)
  const other = run.jobsById.get(id)
  if (other !== undefined)
    throw new Finding(
      'id-shared',
      { message: name },
      `${name} in ${topic} has the id ${id} of ${other.name} in ${other.topic}`,
    )
  run.jobsById.set(id, job)
  return job
}
