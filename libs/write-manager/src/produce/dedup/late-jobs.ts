import { dueTimeOf, type MessageInput } from '@sluice/contracts'
import { outlastsJob } from '@sluice/domain'
import type { PublishContext } from '../part.js'
import { dedupUntilOf } from '../request-identity.js'

/**
 * Returns true if a later message of a request becomes the original in place of the first with its dedup key. A unique
 * job that arrives after its deadline, as from an outbox that has fallen behind, must not displace one that can run.
 */
export function supersedes(later: MessageInput, first: MessageInput, { now }: PublishContext): boolean {
  if (first.dedupGroup === undefined || outlastsJob(dedupUntilOf(later), first.isKeyKept)) return false
  return isLate(first, now) && !isLate(later, now)
}

function isLate({ expiry, delay }: MessageInput, now: number): boolean {
  return (expiry?.expiresAt ?? Infinity) <= (delay === undefined ? now : dueTimeOf(delay, now))
}
