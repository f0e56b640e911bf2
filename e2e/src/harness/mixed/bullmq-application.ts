/**
 * A BullMQ application on the backend and the client library of any build. It runs one step, and prints the result as JSON:
 *
 *     node bullmq-application.js <root of the build> <cluster URL> <queue> <write | read | finish>
 */
import { topicOf } from '@sluice/bullmq'
import { type Job, type JobsOptions, Queue, Worker } from 'bullmq'
import { switchToBuild } from './bullmq-build.js'

const DAY_MS = 86_400_000
const TOKEN = 'token'
/** With a prefix, the topic's name has a hash, which must not change. */
const OPTIONS = { connection: {}, prefix: 'shop' }
const STATES = ['waiting', 'prioritized', 'delayed', 'active', 'completed', 'failed'] as const
const LIMITER = { max: 2000, duration: 1000 }
const REMOVED = [
  'ruled-out',
  'cleaned',
  'self-removed',
  'removed-completed',
  'removed-failed',
  'removed-waiting',
]

const [root, url, queueName, step] = process.argv.slice(2) as [
  string,
  string,
  string,
  'write' | 'read' | 'finish',
]
const sluice = await switchToBuild(root, url)
const queue = new Queue(queueName, OPTIONS)
const result = await { write, read, finish }[step]()
await queue.close()
await sluice.close()
// The step `write` leaves a worker open.
process.stdout.write(JSON.stringify(result ?? null), () => process.exit())

function add(name: string, options: JobsOptions = {}): Promise<Job> {
  return queue.add(name, { to: name }, { jobId: name, ...options })
}

async function nextJob(worker: Worker): Promise<Job> {
  for (;;) {
    const job = (await worker.getNextJob(TOKEN)) as Job | undefined
    if (job !== undefined) return job
  }
}

/** Leaves a paused queue with a job in every state that outlasts a worker, and with every kind of note that this build writes. */
async function write(): Promise<void> {
  await writeAttempts()
  await queue.pause()
  await queue.add('waiting', {})
  await (await add('updated')).updateData({ to: 'another' })
  await add('urgent', { priority: 1 })
  await add('routine', { priority: 9 })
  await (await add('removed-waiting')).remove()
  await (await add('postponed', { delay: DAY_MS })).changeDelay(2 * DAY_MS)
  await queue.add('deduplicated', {}, { deduplication: { id: 'once' } })
  const template = { name: 'report', data: { pages: 2 }, opts: { attempts: 3 } }
  await queue.upsertJobScheduler('monthly', { every: 30 * DAY_MS, startDate: Date.now() + DAY_MS }, template)
  await queue.setGlobalRateLimit(500, 1000)
  await queue.rateLimit(DAY_MS)
  await new Worker(queue.name, null, { ...OPTIONS, name: 'crashed', limiter: LIMITER }).waitUntilReady()
}

async function writeAttempts(): Promise<void> {
  let worker = new Worker(queue.name, null, { ...OPTIONS, removeOnComplete: { count: 0 } })
  const start = async (name: string, options?: JobsOptions): Promise<Job> => {
    await add(name, options)
    return nextJob(worker)
  }
  const complete = (job: Job, value: unknown): Promise<unknown> => job.moveToCompleted(value, TOKEN, false)
  const fail = (job: Job): Promise<unknown> => job.moveToFailed(new Error('no paper'), TOKEN, false)

  await complete(await start('ruled-out'), 1)
  await worker.close()
  worker = new Worker(queue.name, null, {
    ...OPTIONS,
    removeOnComplete: { count: 100 },
    removeOnFail: { count: 100 },
  })
  await complete(await start('cleaned'), 1)
  while ((await queue.clean(0, 0, 'completed')).length === 0);
  await complete(await start('self-removed', { removeOnComplete: true }), 1)
  await complete(await start('removed-completed'), 1)
  await fail(await start('removed-failed'))
  for (const id of ['removed-completed', 'removed-failed']) await queue.remove(id)
  await complete(await start('large'), 'x'.repeat(70_000))
  const completed = await start('sent')
  for (const row of ['first', 'second']) await completed.log(row)
  await complete(completed, { sent: true })
  const failed = await start('jammed')
  await failed.updateProgress({ page: 3 })
  await fail(failed)
  await fail(await start('retrying', { attempts: 2, backoff: 3 * DAY_MS }))
  await worker.close()
}

/** Returns everything that BullMQ shows of the queue. */
async function read(): Promise<object> {
  const jobs: Record<string, object> = {}
  for (const state of STATES)
    for (const job of await queue.getJobs([state])) {
      const found = (await queue.getJob(job.id!))!
      // The next job of a scheduler is computed at each reading.
      const fields = job.name === 'report' ? { id: found.id, data: found.data as unknown } : found.toJSON()
      const { logs } = await queue.getJobLogs(job.id!)
      jobs[job.name] = { ...fields, listedAs: state, state: await found.getState(), logs }
    }
  const removed = await Promise.all(REMOVED.map((id) => queue.getJob(id)))
  return {
    jobs,
    reappeared: removed.flatMap((job) => job?.id ?? []),
    counts: await queue.getJobCounts(...STATES),
    isPaused: await queue.isPaused(),
    isRateLimited: (await queue.getRateLimitTtl()) > 0,
    meta: await queue.getMeta(),
    schedulers: await queue.getJobSchedulers(),
  }
}

/**
 * Adds duplicates, reuses the ids of the removed jobs, and runs every unfinished or failed job. Returns what the worker has
 * received, and the group's settings without the global rate limit.
 */
async function finish(): Promise<object> {
  for (const jobId of REMOVED) await queue.add('reused', jobId, { jobId })
  for (const id of ['sent', 'jammed', 'updated', 'postponed']) await queue.add('duplicate', {}, { jobId: id })
  await queue.add('duplicate', {}, { deduplication: { id: 'once' } })
  await (await queue.getJob('jammed'))!.retry()
  await queue.promoteJobs()
  await queue.removeRateLimitKey()
  await queue.removeGlobalRateLimit()
  const { settings } = await sluice.request(
    'GET',
    `/topics/${topicOf(queue.name, OPTIONS.prefix)}/groups/workers`,
  )
  await queue.resume()
  const worker = new Worker(queue.name, null, OPTIONS)
  const received: unknown[] = []
  // The scheduler's next job remains.
  while ((await queue.getJobCountByTypes('waiting', 'prioritized', 'delayed', 'active')) > 1) {
    const job = await nextJob(worker)
    received.push([job.name, job.data, job.attemptsMade])
    await job.moveToCompleted(null, TOKEN, false)
  }
  await worker.close()
  return { received, settings }
}
