import type { Reply } from '../../requests/request.js'
import { SluiceError } from '../../sluice-error.js'

/** Sends a registration with the worker's other topics, and again without them if the cluster is below feature level 10. */
export async function withOtherTopics(
  otherTopics: readonly string[],
  send: (fields: object) => Promise<Reply>,
): Promise<Reply> {
  if (otherTopics.length === 0) return send({})
  try {
    return await send({ other_topics: otherTopics })
  } catch (error) {
    if (!(error instanceof SluiceError) || error.response['field'] !== 'other_topics') throw error
    return send({})
  }
}
