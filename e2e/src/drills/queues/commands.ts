import {
  type ErrorCode,
  type Job as JobHandle,
  type JobSelection,
  type JobStatus,
  type MoveOptions,
  SluiceError,
} from '@sluice/client'
import { pick } from '../pick.js'
import type { Confirmation, Effect, Intent, Job, Service } from './history.js'
import { KEYS, KINDS } from './publisher.js'
import type { QueueRun } from './run.js'
import { create } from './services.js'

/** `focus` is a job that several commands of the episode name, so that they conflict. */
type Command = (run: QueueRun, service: Service, focus: Job | undefined) => Promise<void>

export const SELECTION_FEATURES = ['limit', 'emptyPrefix']

export const COMMANDS: Readonly<Record<string, Command>> = {
  create: (run, service) => create(run, service),
  pause: (run, service) =>
    run.send(intentOf(service, 'pause', 'pause()'), () => run.queueOf(service).pause()),
  resume: (run, service) =>
    run.send(intentOf(service, 'resume', 'resume()'), () => run.queueOf(service).resume()),
  countJobs: (run, service) =>
    run.send(intentOf(service, 'read', 'countJobs()'), () => run.queueOf(service).countJobs()),
  jobs: (run, service) => run.send(intentOf(service, 'read', 'jobs()'), () => listJobs(run, service)),

  cancelJobs(run, service, focus) {
    const forAllGroups = run.chance(0.5)
    return bulk(
      run,
      service,
      focus,
      { effect: 'cancel', isForAllGroups: forAllGroups },
      async (selection) => {
        const { cancelled } = await run
          .queueOf(service)
          .cancelJobs({ ...selection, ...optionsOf(forAllGroups) })
        return { count: cancelled, isComplete: true }
      },
    )
  },
  retryJobs: (run, service, focus) =>
    bulk(run, service, focus, { effect: 'retry' }, async (selection) => {
      const { retried, skipped } = await run.queueOf(service).retryJobs(selection)
      return { count: retried, isComplete: skipped === 0 }
    }),
  discardJobs: (run, service, focus) =>
    bulk(run, service, focus, { effect: 'discard' }, async (selection) => {
      const { discarded, skipped } = await run.queueOf(service).discardJobs(selection)
      return { count: discarded, isComplete: skipped === 0 }
    }),
  promoteJobs(run, service, focus) {
    const kind = drawPromotion(run)
    return bulk(run, service, focus, kind, async (selection) => {
      const { promoted } = await run
        .queueOf(service)
        .promoteJobs({ ...selection, ...optionsOf(kind.isForAllGroups) })
      return { count: promoted, isComplete: true }
    })
  },

  'job.cancel'(run, service, focus) {
    const forAllGroups = run.chance(0.5)
    const intent = { effect: 'cancel', isForAllGroups: forAllGroups, rejections: ['JOB_UNKNOWN'] } as const
    return single(run, service, focus, intent, async (job) => {
      const { state } = await job.cancel(optionsOf(forAllGroups))
      return state === 'cancelled'
    })
  },
  // A job whose last lease has just expired cannot be retried yet.
  'job.retry': (run, service, focus) =>
    single(run, service, focus, { effect: 'retry', rejections: ['OVERLOADED'] }, async (job) => {
      const { retried } = await job.retry()
      return retried
    }),
  'job.discard': (run, service, focus) =>
    single(run, service, focus, { effect: 'discard' }, async (job) => (await job.discard()).discarded),
  'job.promote'(run, service, focus) {
    const kind = drawPromotion(run, 'JOB_NOT_DELAYED')
    return single(
      run,
      service,
      focus,
      kind,
      async (job) => (await job.promote(optionsOf(kind.isForAllGroups))).state !== 'delayed',
    )
  },

  redrive(run, service, focus) {
    const source = focus?.topic ?? pick(run.random, service.topics)
    const own = service.options.deadLetterTopic
    const isOwn = own !== undefined && run.chance(0.7)
    const topic = isOwn ? own : `${source}.dead`
    const body = { group: service.group, rate: pick(run.random, [undefined, 4, 10]), max_messages: 15 }
    const topics = isOwn ? run.topics : [source]
    const mayHaveOrphans = topics.some((one) => run.deletedTopics.has(one))
    const intent: Intent = {
      ...intentOf(service, 'retry', `redrive of ${topic} at the rate ${body.rate ?? 'of the cluster'}`),
      topics,
      names: () => true,
      rejections: [
        'TOPIC_NOT_FOUND',
        'GROUP_NOT_FOUND',
        ...(mayHaveOrphans ? (['CONSUMER_NOT_FOUND'] as const) : []),
      ],
    }
    return run.send(intent, () => run.client.request('POST', `/topics/${topic}/redrive`, body))
  },
}

export async function listJobs(run: QueueRun, service: Service, client = run.operator): Promise<JobStatus[]> {
  const found = []
  for await (const status of run.queueOf(service, client).jobs()) found.push(status)
  return found
}

type Kind = Pick<Intent, 'effect' | 'isForAllGroups' | 'rejections'>

/** A command for one group passes no option, so that it tests the default. */
function optionsOf(isForAllGroups: boolean | undefined): MoveOptions {
  return isForAllGroups === true ? { forAllGroups: true } : {}
}

function drawPromotion(run: QueueRun, ...rejections: ErrorCode[]): Kind {
  const isForAllGroups = run.chance(0.75)
  return {
    effect: 'promote',
    isForAllGroups,
    rejections: isForAllGroups ? rejections : [...rejections, 'JOB_SHARED'],
  }
}

function intentOf(service: Service, effect: Effect, text: string): Intent {
  return { text, effect, service, topics: service.topics }
}

function textOf({ effect, isForAllGroups }: Kind, target: string): string {
  return `${effect} ${target}${isForAllGroups === true ? ' for all groups' : ''}`
}

async function single(
  run: QueueRun,
  service: Service,
  job: Job | undefined,
  kind: Kind,
  send: (job: JobHandle) => Promise<boolean>,
): Promise<void> {
  if (job?.receipt === undefined) return
  const handle = run.operator.job({ topic: job.topic, id: job.receipt.id }, { group: service.group })
  const text = textOf(kind, job.name)
  await run.call(
    { ...kind, text, service, topics: [job.topic], job, names: (other) => other === job },
    async () => ({
      count: Number(await send(handle)),
    }),
  )
}

function bulk(
  run: QueueRun,
  service: Service,
  focus: Job | undefined,
  kind: Kind,
  send: (selection: JobSelection) => Promise<Confirmation>,
): Promise<void> {
  if (run.uses('emptyPrefix', 0.1)) return selectNothing(run, service, kind, send)
  const { key, kind: header, name } = focus ?? { key: KEYS[0]!, kind: KINDS[0]!, name: '<0>' }
  const [criteria, names] = pick<[JobSelection, (job: Job) => boolean]>(run.random, [
    [{ all: true }, () => true],
    [{ key }, (job) => job.key === key],
    [{ filter: { headers: { kind: header } } }, (job) => job.kind === header],
    [{ text: name }, (job) => job.name === name],
  ])
  const limit = run.uses('limit', 0.25) ? 1 + run.random.below(4) : undefined
  const selection = { ...criteria, ...(limit !== undefined && { limit }) }
  const text = textOf(kind, JSON.stringify(selection).replaceAll('"', ''))
  return run.call({ ...kind, text, service, topics: service.topics, names }, async () => {
    const confirmation = await send(selection)
    return limit === undefined ? confirmation : { ...confirmation, isComplete: false }
  })
}

/** A variable that is empty by mistake names no job. */
function selectNothing(
  run: QueueRun,
  service: Service,
  kind: Kind,
  send: (selection: JobSelection) => Promise<Confirmation>,
): Promise<void> {
  const intent = intentOf(service, kind.effect, textOf(kind, 'an empty prefix'))
  return run.call({ ...intent, rejections: ['INVALID_REQUEST'] }, () =>
    send({ filter: { key: { prefix: '' } } }).catch((error: unknown) => {
      if (!(error instanceof TypeError)) throw error
      throw new SluiceError('INVALID_REQUEST', error.message, { retriable: false, outcome: 'no' })
    }),
  )
}
