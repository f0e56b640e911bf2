import { isCode } from '../sluice-error.js'
import type { CallOptions, ClusterCalls } from './cluster-calls.js'

/**
 * Creates a topic from the fields of `POST /topics`. Returns false, and changes nothing, if the topic already exists.
 */
export async function createTopic(
  calls: ClusterCalls,
  fields: object,
  options: CallOptions,
): Promise<boolean> {
  try {
    await calls.post('topics', fields, options)
    return true
  } catch (error) {
    if (isCode(error, 'TOPIC_EXISTS')) return false
    throw error
  }
}
