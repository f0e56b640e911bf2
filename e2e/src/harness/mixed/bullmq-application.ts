/**
 * A BullMQ application on the backend and the client library of any build. It runs one step, and prints the result as JSON:
 *
 *     node bullmq-application.js <root of the build> <cluster URL> <write | read | finish>
 */
import { type Job, type JobsOptions, Queue, Worker } from 'bullmq'
import { switchToBuild } from './bullmq-build.js'

const DAY_MS = 86_400_000
const TOKEN = 'token'
/** With a prefix, the topic's name has a hash, which must not change. */
const OPTIONS = { connection: {}, prefix: 'shop' }
const STATES = ['waiting', 'prioritized', 'delayed', 'active', 'completed', 'failed'] as const
const REMOVED = ['cleaned', 'self-removed', 'removed-completed', 'removed-failed', 'removed-waiting']

const [root, url, step] = process.argv.slice(2) as [string, string, 'write' | 'read' | 'finish']
const sluice = await switchToBuild(root, url)
const queue = new Queue('mail', OPTIONS)
const result = await { write, read, finish }[step]()
await queue.close()
await sluice.close()
console.log(JSON.stringify(result ?? null))

function add(name: string, options: JobsOptions = {}): Promise<Job> {
  return queue.add(name, { to: name }, { jobId: name, ...options })
}

async function nextJob(worker: Worker): Promise<Job> {
  for (;;) {
    const job = (await worker.getNextJob(TOKEN)) as Job | undefined
    if (job !== undefined) return job
  }
}

/** Leaves a paused queue with a job in every state that outlasts a worker, and with every kind of note that it can show. */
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
}

async function writeAttempts(): Promise<void> {
  const worker = new Worker(queue.name, null, { ...OPTIONS, removeOnFail: { count: 100 } })
  const start = async (name: string, options?: JobsOptions): Promise<Job> => {
    await add(name, options)
    return nextJob(worker)
  }
  const complete = (job: Job, value: unknown): Promise<unknown> => job.moveToCompleted(value, TOKEN, false)
  const fail = (job: Job): Promise<unknown> => job.moveToFailed(new Error('no paper'), TOKEN, false)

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
    meta: await queue.getMeta(),
    schedulers: await queue.getJobSchedulers(),
  }
}

/** Adds duplicates, runs every unfinished or failed job, and returns what the worker has received. */
async function finish(): Promise<unknown[]> {
  for (const id of ['sent', 'jammed', 'updated', 'postponed']) await queue.add('duplicate', {}, { jobId: id })
  await queue.add('duplicate', {}, { deduplication: { id: 'once' } })
  await (await queue.getJob('jammed'))!.retry()
  await queue.promoteJobs()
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
  return received
}
