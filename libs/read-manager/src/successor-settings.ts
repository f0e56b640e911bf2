import { checkSettings, newLeaseTerms, type RegisterConsumerRequest } from '@sluice/contracts'
import { hadFeature, LEASE_DEFAULTS, LEASE_SETTINGS, type LeaseTerms } from '@sluice/domain'
import {
  type ClusterSettings,
  completedChange,
  type ConsumerInfo,
  withConsumerChange,
} from '@sluice/metadata'

/**
 * Returns the settings of a group that replaces another: the old group's stored ones, with the request's changes. It drops
 * those that the new order does not permit.
 * @throws BrokerError INVALID_REQUEST
 */
export function successorSettings(
  cluster: ClusterSettings,
  predecessor: ConsumerInfo,
  { topic, start, settings }: RegisterConsumerRequest,
): { readonly leases: LeaseTerms; readonly autoOffsetReset: ConsumerInfo['autoOffsetReset'] } {
  if (!hadFeature(cluster.featureLevel, 'inheritedSettings'))
    return {
      leases: newLeaseTerms(topic, settings, cluster),
      autoOffsetReset: settings.autoOffsetReset ?? 'earliest',
    }
  const stored = predecessor.leases!
  const order = settings.order ?? stored.order ?? 'any'
  checkSettings(settings, { topic, leases: { ...stored, order } })
  const dropped = LEASE_SETTINGS.filter(({ orders }) => orders?.includes(order) === false).map(
    ({ key }): string => key,
  )
  if (start?.kind === 'group' && start.dropsFilter === true) dropped.push('filter')
  const inherited = {
    ...(order === 'time' && { windowMs: LEASE_DEFAULTS.windowMs }),
    ...Object.fromEntries(Object.entries(stored).filter(([key]) => !dropped.includes(key))),
    order,
  } as LeaseTerms
  const changed = withConsumerChange(
    { ...predecessor, leases: inherited },
    completedChange(predecessor, settings),
  )
  return { leases: changed.leases!, autoOffsetReset: changed.autoOffsetReset }
}
