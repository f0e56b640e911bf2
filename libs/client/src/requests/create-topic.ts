import { isCode } from '../sluice-error.js'
import type { RequestOptions, ClusterRequests } from './cluster-requests.js'
import type { Reply } from './request.js'
import { emitWarnings } from './response-warnings.js'

/** Creates a topic from the fields of `POST /topics`. Returns false if the topic already exists. */
export async function createTopic(
  requests: ClusterRequests,
  fields: { readonly topic_name: string },
  options: RequestOptions,
): Promise<boolean> {
  try {
    const post = (body: object): Promise<Reply> => requests.post('topics', body, options)
    const response = await requests.purposes.naming([fields.topic_name], fields, post)
    emitWarnings(response)
    return response['created'] !== false
  } catch (error) {
    if (isCode(error, 'TOPIC_EXISTS')) return false
    throw error
  }
}
