// Below feature level 12, a group got five attempts without a delay by default, and nothing recorded what was set (ADR 90).
import type { MetadataCommand } from '../../command/command.js'
import { CHANGEABLE_SETTINGS, withConsumerChange } from '../../entities/consumer-settings.js'
import type { ClusterSettings, ConsumerInfo } from '../../entities/entities.js'
import { type Change, merged } from '../outcome.js'
import type { ClusterTables } from '../tables.js'

// Brokers replay the conversion, so it does not follow later changes of the defaults.
const OLD_DELIVERIES_MAX = 5
const DELIVERIES_MAX = 10
const FIRST_DELAY_MS = 1000
const DELAY_MS_MAX = 3_600_000

/** Gives the default retries to the groups that have the former default, and audits each change. */
export function convertImmediateRetries(tables: ClusterTables, command: MetadataCommand): Change {
  const steps = tables.consumers.groups().flatMap((group) => {
    const converted = withDefaultRetries(group, tables.settings)
    if (converted === group) return []
    tables.consumers.put(converted)
    const { deliveriesMax, retry } = converted.leases!
    const backoff = retry.delayMs === 0 ? 'no delay' : `an exponential backoff from ${retry.delayMs} ms`
    const reason = `group ${group.groupName!} of topic ${group.topic}: the default retries changed from ${OLD_DELIVERIES_MAX} attempts with no delay to ${deliveriesMax} attempts with ${backoff}`
    const event = tables.recordOfGroup(command, 'consumer-changed', group.id, reason)
    return { consumers: [converted], auditEvents: [event] }
  })
  return merged(steps)
}

/**
 * Converts a consumer without a record that has the former default. A value stays if the cluster's own default shows
 * that an operator has chosen it. Returns the same object if nothing changes.
 */
export function withDefaultRetries(
  consumer: ConsumerInfo,
  { defaultRetry = {} }: ClusterSettings,
): ConsumerInfo {
  const { leases, givenKeys } = consumer
  if (givenKeys !== undefined || leases?.deliveriesMax !== OLD_DELIVERIES_MAX || leases.retry.delayMs > 0)
    return consumer
  const { delayMsMax } = leases.retry
  const change = {
    ...(defaultRetry.deliveriesMax !== OLD_DELIVERIES_MAX && { deliveriesMax: DELIVERIES_MAX }),
    ...(defaultRetry.retryDelayMs !== 0 && {
      retryDelayMs: Math.min(FIRST_DELAY_MS, delayMsMax),
      retryBackoff: 'exponential' as const,
      retryJitter: true,
    }),
  }
  const unset = Object.keys(change)
  if (unset.length === 0) return consumer
  if (delayMsMax === DELAY_MS_MAX) unset.push('retryDelayMsMax')
  const others = CHANGEABLE_SETTINGS.map(({ key }) => key).filter((key) => !unset.includes(key))
  return { ...withConsumerChange(consumer, change), givenKeys: others.sort() }
}
