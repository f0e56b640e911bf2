import type { RequestOptions } from '../requests/cluster-requests.js'
import { SluiceError } from '../sluice-error.js'
import { countOf, fieldsOf } from './bulk-jobs.js'
import type { BulkPromoteOptions, PromotedJobs } from './bulk-options.js'
import { runSteps } from './bulk-steps.js'
import { promoteEach } from './compat/promotion-loop.js'
import type { JobRequests } from './job-requests.js'

export async function promoteJobs(
  topics: readonly JobRequests[],
  options: BulkPromoteOptions,
  limits: () => RequestOptions,
): Promise<PromotedJobs> {
  const fields = fieldsOf(options)
  try {
    return await runSteps<PromotedJobs>(topics, options, {
      start: { promoted: 0 },
      send: (topic, step) =>
        topic.promoteMany({ ...fields, ...step }, { ...limits(), signal: options.signal }),
      isChange: () => false,
      add: ({ promoted }, reply) => ({ promoted: promoted + countOf(reply, 'promoted') }),
    })
  } catch (error) {
    const { states, dryRun, onProgress, cursor, ...selection } = options
    const needsCommand =
      dryRun === true || (states ?? onProgress ?? cursor ?? selection.olderThanMs ?? undefined) !== undefined
    if (needsCommand || !isOlderCluster(error)) throw error
    return promoteEach(topics, selection, limits)
  }
}

/**
 * Returns whether the cluster rejected the bulk promotion as unsupported before any job was promoted. The error's
 * outcome can be `unknown`, but only a first request is rejected in this way, so no job has changed.
 */
function isOlderCluster(error: unknown): boolean {
  return error instanceof SluiceError && error.code === 'UNSUPPORTED_VERSION' && !error.progress?.promoted
}
