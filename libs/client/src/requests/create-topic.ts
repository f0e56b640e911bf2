import { isCode } from '../sluice-error.js'
import type { RequestOptions, ClusterRequests } from './cluster-requests.js'
import { emitWarnings } from './response-warnings.js'

/**
 * Creates a topic from the fields of `POST /topics`. Returns false, and changes nothing, if the topic already exists.
 */
export async function createTopic(
  requests: ClusterRequests,
  fields: object,
  options: RequestOptions,
): Promise<boolean> {
  try {
    emitWarnings(await requests.post('topics', fields, options))
    return true
  } catch (error) {
    if (isCode(error, 'TOPIC_EXISTS')) return false
    throw error
  }
}
