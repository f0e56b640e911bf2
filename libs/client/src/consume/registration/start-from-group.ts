import type { Reply } from '../../requests/request.js'
import { isCode, type SluiceError } from '../../sluice-error.js'
import { warnOnce } from '../../warn-once.js'

export function isGroupStart(from: unknown): from is { readonly group: string } {
  return typeof (from as { readonly group?: unknown } | null | undefined)?.group === 'string'
}

/**
 * Registers with a new group that takes over another group's position. It resends the request for as long as the
 * replaced group has running jobs. That is no busy loop, because the cluster waits for a while before each rejection.
 */
export async function registerSuccessor(send: () => Promise<Reply>): Promise<Reply> {
  for (;;)
    try {
      return await send()
    } catch (error) {
      if (!isCode(error, 'GROUP_NOT_EMPTY')) throw error
      warnOnce((error as SluiceError).message, () => 'The worker waits for that.', {
        code: 'SLUICE_GROUP_TAKEOVER',
      })
    }
}
