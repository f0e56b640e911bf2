import type { Reply } from '../../requests/request.js'
import { isCode, SluiceError } from '../../sluice-error.js'
import { warnOnce } from '../../unknown-options.js'

export function isGroupStart(from: unknown): from is { readonly group: string } {
  return typeof (from as { readonly group?: unknown } | null | undefined)?.group === 'string'
}

/**
 * Joins a group that starts where another one is. It waits for as long as that group has running jobs: the cluster holds each
 * request for a while before it reports them.
 */
export async function registerSuccessor(send: () => Promise<Reply>): Promise<Reply> {
  for (;;)
    try {
      return await send()
    } catch (error) {
      if (isOlderCluster(error)) {
        const text =
          'Starting where another group is needs Sluice 0.6.0 and feature level 7. Upgrade the cluster.'
        throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause: error })
      }
      if (!isCode(error, 'GROUP_NOT_EMPTY')) throw error
      warnOnce((error as SluiceError).message, () => 'The worker waits for that.', {
        code: 'SLUICE_GROUP_TAKEOVER',
      })
    }
}

function isOlderCluster(error: unknown): boolean {
  return (
    isCode(error, 'INVALID_REQUEST') && /^start must be .* or a time/.test((error as SluiceError).message)
  )
}
