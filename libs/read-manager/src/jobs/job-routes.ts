import { callerOf as keyHolderOf, taskOf } from '@sluice/access'
import type { ManagerParts } from '@sluice/broker-client'
import { API, scheduledContentOf } from '@sluice/contracts'
import { abandonmentOf, serve } from '@sluice/service'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { checkScope } from '../check-scope.js'
import type { LongPoll } from '../consume/long-poll.js'
import { MessageJson } from '../consume/message-json.js'
import type { ConsumerDirectory } from '../consumer-directory.js'
import { callerOf } from '../http-request.js'
import { admitResponse } from '../responses/http-responses.js'
import type { ResponseBudget } from '../responses/response-budget.js'
import { cancelJobs } from './bulk-cancellation.js'
import { discardJobs } from './bulk-discard.js'
import { promoteJobs } from './bulk-promotion.js'
import { retryJobs } from './bulk-retry.js'
import { promoteJob, readDelayedMessage, rescheduleJob } from './delayed-commands.js'
import { withDelayedKey } from './delayed-jobs.js'
import { FailedJobs } from './failed-jobs.js'
import { type CheckScope, JobCommands } from './job-commands.js'
import { countJobs } from './job-counts.js'
import { readJobData } from './job-data.js'
import { JobDirectory } from './job-directory.js'
import { JobKeys } from './job-keys.js'
import { listJobs } from './job-list.js'
import type { JobPolls } from './job-polls.js'
import { JobStatuses } from './job-statuses.js'
import { withData } from './listed-data.js'
import { countPriorities } from './priority-counts.js'
import { SharingCheck } from './sharing-check.js'

interface JobRouteParts extends Pick<ManagerParts, 'cluster' | 'clock'> {
  readonly directory: ConsumerDirectory
  readonly longPoll: LongPoll
  readonly polls: JobPolls
  readonly responses: ResponseBudget
  readonly timeoutMs: number
}

export function addJobRoutes(app: FastifyInstance, { cluster, responses, ...shared }: JobRouteParts): void {
  const { metadata, partitions, leaseClient } = cluster
  const jobKeys = new JobKeys({ metadata, partitions })
  const jobDirectory = new JobDirectory(metadata, jobKeys)
  const sharing = new SharingCheck({ metadata, partitions, jobDirectory, timeoutMs: shared.timeoutMs })
  const parts = { metadata, partitions, leaseClient, jobDirectory, jobKeys, sharing, ...shared }
  const statuses = new JobStatuses(parts)
  const failedJobs = new FailedJobs(parts)
  const commands = new JobCommands({ ...parts, failedJobs })
  const bulkParts = { ...parts, commands, failedJobs }
  // Adds a signal that aborts when the client abandons its request. The signal reaches each request to a broker,
  // because the parts also serve as that request's options.
  const partsFor = ({ raw }: FastifyReply): typeof parts & { readonly signal: AbortSignal } => ({
    ...parts,
    signal: abandonmentOf(raw),
  })
  serve(app, API.listJobs, async (request, http, reply) => {
    await admitResponse(responses, request.topic, reply)
    const listParts = { ...partsFor(reply), failedJobs }
    const page = await listJobs(listParts, request)
    if (!request.includesData) return page
    return { ...page, jobs: await withData(listParts, request, page.jobs, scopeCheckOf(http)) }
  })
  serve(app, API.countJobs, async ({ priorities: ranges, ...group }, _http, reply) => {
    const countParts = partsFor(reply)
    const priorities = ranges && (await countPriorities(countParts, group, ranges))
    return { ...(await countJobs(countParts, group)), ...(priorities && { priorities }) }
  })
  serve(app, API.cancelJobs, (request, http) => cancelJobs(bulkParts, request, scopeCheckOf(http)))
  serve(app, API.retryJobs, (request, http) => retryJobs(bulkParts, request, scopeCheckOf(http)))
  serve(app, API.discardJobs, (request, http) => discardJobs(bulkParts, request, scopeCheckOf(http)))
  serve(app, API.promoteJobs, (request, http) => promoteJobs(bulkParts, request, scopeCheckOf(http)))
  serve(app, API.getJob, async (request, http, reply) => {
    const job = await withDelayedKey(parts, await statuses.status(request, callerOf(reply)))
    const detailed = await failedJobs.withDeadLetter(request, job, scopeCheckOf(http))
    return { job: detailed ?? (await statuses.status({ ...request, waitMs: 0 }, callerOf(reply))) }
  })
  serve(app, API.getJobData, async (request, http, reply) => {
    await admitResponse(responses, request.topic, reply)
    const record = await readJobData({ ...partsFor(reply), failedJobs }, request, scopeCheckOf(http))
    const task = taskOf(http)
    if (task.isDue((record.value?.length ?? 0) / 1024)) await task.yield()
    return MessageJson.contentResponse(record)
  })
  serve(app, API.watchJobs, async (request, _http, reply) => ({
    changes: await statuses.watch(request, callerOf(reply)),
  }))
  serve(app, API.cancelJob, async (request, http) => ({
    job: await commands.cancel(request, scopeCheckOf(http)),
  }))
  serve(app, API.getDelayedMessage, async (request, _http, reply) => {
    await admitResponse(responses, request.topic, reply)
    return scheduledContentOf(await readDelayedMessage(parts, request))
  })
  serve(app, API.promoteJob, async (request, http, reply) => {
    scopeCheckOf(http)('publish', request.topic)
    return { job: await promoteJob(parts, request, callerOf(reply)) }
  })
  serve(app, API.rescheduleJob, async (request, http, reply) => {
    scopeCheckOf(http)('publish', request.topic)
    return { job: await rescheduleJob(parts, request, callerOf(reply)) }
  })
  serve(app, API.retryJob, (request, http) => commands.retry(request, scopeCheckOf(http)))
  serve(app, API.discardJob, (request, http) => commands.discard(request, scopeCheckOf(http)))
}

function scopeCheckOf(http: FastifyRequest): CheckScope {
  return (verb, topic) => checkScope(verb, topic, keyHolderOf(http))
}
