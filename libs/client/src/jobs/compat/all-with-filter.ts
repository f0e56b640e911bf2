import type { Reply } from '../../requests/request.js'
import { SluiceError } from '../../sluice-error.js'

/**
 * Sends a request of a bulk operation, and resends it without `all` if the cluster rejects that beside a filter. Before
 * version 0.9.0, a cluster accepts a filter of empty prefixes only without `all`.
 */
export function sendSelection(
  fields: Readonly<Record<string, unknown>>,
  send: (fields: object) => Promise<Reply>,
): Promise<Reply> {
  return send(fields).catch((error: unknown) => {
    const isRejected =
      error instanceof SluiceError && error.outcome === 'no' && error.response['field'] === 'all'
    if (!isRejected || fields['filter'] === undefined) throw error
    return send({ ...fields, all: undefined })
  })
}
