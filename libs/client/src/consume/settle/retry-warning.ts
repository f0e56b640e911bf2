import { warnOnce } from '../../warn-once.js'
import type { Message } from '../message.js'
import type { Registration } from '../registration/registration.js'

/**
 * Warns once per group that a message has used up its attempts without a pause, unless the group has a retry delay.
 * Call it when a message has failed its last attempt.
 */
export function warnOfNoBackoff({ group, leases }: Registration, { topic, deliveryCount }: Message): void {
  if (group === undefined || leases?.lacksBackoff !== true) return
  warnOnce(
    `Group ${group} of topic ${topic} has no retry delay, so a message used up its ${deliveryCount} attempts without a pause, and is dead-lettered.`,
    () =>
      'A short outage can dead-letter the whole backlog. Set backoffMs, such as 1000, or retryDelayMs: 0 to keep immediate retries.',
    { code: 'SLUICE_NO_BACKOFF', key: `no backoff ${topic} ${group}` },
  )
}
