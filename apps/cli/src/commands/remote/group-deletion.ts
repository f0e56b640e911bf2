import { type Sluice, SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import type { MessageContext } from './message-context.js'

/** How long a group must be without requests. The cluster's default is longer, because a member may be the caller there. */
const INACTIVE_MS = 10_000
/** Covers the last requests of a worker that is stopping. */
const WAIT_MS = INACTIVE_MS + 2000
const RETRY_MS = 1000

/** Deletes a group in one topic. If it has had recent requests, this waits to see whether its members have stopped. */
export async function deleteGroup(
  sluice: Sluice,
  fields: { readonly topic_name: string; readonly [field: string]: unknown },
  { clock, notes }: Pick<MessageContext, 'clock' | 'notes'>,
): Promise<Readonly<Record<string, unknown>>> {
  const deadline = clock.monotonic() + WAIT_MS
  for (let count = 0; ; count++) {
    const isLast = clock.monotonic() >= deadline
    // The first request omits `inactive_ms`, which a cluster at feature level 11 rejects and does not need.
    const body = count === 0 ? fields : { ...fields, inactive_ms: INACTIVE_MS }
    try {
      return await sluice.request('POST', '/consumer/deregister', body)
    } catch (error) {
      if (isLast || !hasMembers(error)) throw error
    }
    if (count === 1) notes.notice(`checking that the group has no active members in ${fields.topic_name}`)
    if (count > 0) await delay(RETRY_MS)
  }
}

function hasMembers(error: unknown): boolean {
  return (
    error instanceof SluiceError && error.code === 'GROUP_NOT_EMPTY' && error.response['field'] === 'force'
  )
}
