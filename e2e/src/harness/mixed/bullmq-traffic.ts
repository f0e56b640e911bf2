/**
 * A BullMQ application on the backend and the client library of any build. It adds and processes jobs until SIGTERM, and prints
 * `added <id>` for each confirmed job, and `ran <id>` for each processor that returns:
 *
 *     node bullmq-traffic.js <root of the build> <cluster URL> [prefix of the job ids; without one, it only processes]
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type JobsOptions, Queue, Worker } from 'bullmq'
import { switchToBuild } from './bullmq-build.js'

const INTERVAL_MS = 100
/** The jobs take turns with these options. One with `attempts` fails its first attempt. */
const OPTIONS: readonly JobsOptions[] = [
  {},
  { removeOnComplete: true },
  { removeOnComplete: 10 },
  { priority: 3 },
  { delay: 200 },
  { attempts: 2, backoff: 100 },
]

const [root, url, prefix] = process.argv.slice(2) as [string, string, string?]
const sluice = await switchToBuild(root, url)
const stopping = new AbortController()
const stopped = new Promise((resolve) => process.once('SIGTERM', resolve)).then(() => stopping.abort())
const queue = new Queue('mail', { connection: {} })
const worker = new Worker(
  queue.name,
  async (job) => {
    await sleep(INTERVAL_MS)
    if (job.opts.attempts === 2 && job.attemptsMade === 0) throw new Error('The first attempt fails.')
    console.log('ran', job.id)
    return job.id
  },
  { connection: {}, concurrency: 4 },
)
worker.on('error', (error) => console.error(error))

for (let count = 0; prefix !== undefined && !stopping.signal.aborted; count++) {
  const job = await queue.add('send', {}, { jobId: `${prefix}-${count}`, ...OPTIONS[count % OPTIONS.length] })
  console.log('added', job.id)
  await sleep(INTERVAL_MS)
}
await stopped
await worker.close()
await queue.close()
await sluice.close()
