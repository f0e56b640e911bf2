import type { BrokerState } from '../entities/entities.js'
import type { ClusterTables } from './tables.js'

/** A broker's current or last maintenance. */
export interface Maintenance {
  readonly isOn: boolean
  /** When it began or ended, in milliseconds since the epoch. Absent if the audit trail has evicted that event. */
  readonly changedAt?: number
}

/** Every version words the audit event alike, so `maintenanceOf` can also read those of older brokers. */
export function stateChangeText(from: BrokerState, to: BrokerState): string {
  return `from ${from} to ${to}`
}

/** Returns the maintenance of each broker that is in one, or whose last one is still in the audit trail. */
export function maintenanceOf(tables: ClusterTables): ReadonlyMap<number, Maintenance> {
  const changedAt = new Map<string, number>()
  for (const { subject, reason, at } of tables.audit.ofKind('broker-state-changed'))
    if (reason.includes('maintenance') && reason !== stateChangeText('maintenance', 'maintenance'))
      changedAt.set(subject, at)
  const byBroker = new Map<number, Maintenance>()
  for (const { id, state } of tables.brokers.values()) {
    const isOn = state === 'maintenance'
    const at = changedAt.get(`broker/${id}`)
    if (at !== undefined) byBroker.set(id, { isOn, changedAt: at })
    else if (isOn) byBroker.set(id, { isOn })
  }
  return byBroker
}
