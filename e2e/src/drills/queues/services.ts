import type { Message, QueueOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { pick } from '../pick.js'
import type { Service } from './history.js'
import { type QueueRun, weightsOf } from './run.js'

export const SERVICE_FEATURES = [
  'defaultRetention',
  'retentionAckedMs',
  'deadLetterRetentionMs',
  'deadLetterTopic',
  'retryDelayMs',
  'changeOptions',
  'hooks',
]
export const LEASE_MS = 3000
/** The first passes in any jump in time, and the last in none. */
const RETENTIONS_MS = [15 * 60_000, 3 * 3_600_000, 300 * 86_400_000]
const HANDLER_MS_MAX = 100

export function newService(run: QueueRun, group: string): Service {
  const options = {
    leaseMs: LEASE_MS,
    maxDeliveries: pick(run.random, [1, 1, 2, 3]),
    retryDelayMs: run.uses('retryDelayMs') ? pick(run.random, [500, 60_000]) : 0,
    ...drawRetention(run, group),
  }
  return {
    group,
    topics: [...run.topics],
    options,
    recentOptions: [options],
    wasPaused: false,
    tracks: new Map(),
  }
}

function drawRetention(run: QueueRun, group: string): QueueOptions {
  return {
    ...(run.uses('retentionAckedMs', 0.75) && { retentionAckedMs: pick(run.random, RETENTIONS_MS) }),
    ...(run.uses('deadLetterRetentionMs', 0.6) && { deadLetterRetentionMs: pick(run.random, RETENTIONS_MS) }),
    ...(run.uses('deadLetterTopic', 0.3) && { deadLetterTopic: `${group}.dead` }),
  }
}

/** Starts a version of a service that knows all topics, and may ask for other retentions. */
export function deploy(run: QueueRun, service: Service): void {
  service.topics = [...run.topics]
  if (!run.uses('changeOptions', 0.25)) return
  service.options = { ...service.options, ...drawRetention(run, service.group) }
  service.recentOptions.push(service.options)
}

export function create(run: QueueRun, service: Service, client = run.operator): Promise<void> {
  const { topics, options } = service
  const text = `create(${JSON.stringify(options).replaceAll('"', '')}) of ${topics.join()}`
  return run.send({ text, effect: 'create', service, topics }, () =>
    run.queueOf(service, client).create(options),
  )
}

/** Runs a worker until `until` resolves. With `isRepaired`, every attempt succeeds. */
export async function work(
  run: QueueRun,
  service: Service,
  until: Promise<unknown>,
  { isRepaired = false } = {},
): Promise<void> {
  const { group, topics, tracks } = service
  const { retentionAckedMs: _acked, deadLetterRetentionMs: _deadLetter, ...settings } = service.options
  const handle = async (message: Message): Promise<void> => {
    const { text: name, receiptId } = message
    const job = run.jobs.get(name)
    if (job === undefined) return void run.strayNames.push(name)
    const succeeds = isRepaired || !job.isFaulty || run.chance(0.2)
    const attempt = { at: Date.now(), receiptId, succeeds, hooks: [] }
    tracks.get(job)!.attempts.push(attempt)
    run.attempts.set(message, attempt)
    run.journal.add(
      { message: name },
      `${group}: an attempt starts, and will ${succeeds ? 'succeed' : 'fail'}`,
    )
    await delay(run.random.below(HANDLER_MS_MAX))
    if (!succeeds) throw new Error('the handler fails')
  }
  const stop = new AbortController()
  // A prefetched job may start in a paused queue.
  const options = {
    ...settings,
    group,
    concurrency: 20,
    prefetch: false,
    signal: stop.signal,
    onError() {},
    onSkipped() {},
  }
  run.journal.add({}, `${group}: a worker of ${topics.join()} starts`)
  await Promise.all([run.client.work(weightsOf(topics), options, handle), until.then(() => stop.abort())])
  run.journal.add({}, `${group}: the worker has stopped`)
}
