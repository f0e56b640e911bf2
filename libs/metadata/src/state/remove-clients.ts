import { hadFeature } from '@sluice/domain'
import type { AuditEvent } from '../entities/audit-trail.js'
import type { ConsumerInfo, Removal } from '../entities/entities.js'
import type { MetadataOutcome } from './outcome.js'
import type { ClusterTables } from './tables.js'
import { recordDeletedGroups } from './takeover-commands.js'
import type { CommandOf } from '../command/command.js'

/** Removes dead clients, except those that have been active, or have become a group, since the proposer chose them. */
export function removeClients(tables: ClusterTables, command: CommandOf<'remove-clients'>): MetadataOutcome {
  const { type, cause } = command
  const clients = tables.clients(type)
  const removed: Removal[] = []
  const auditEvents: AuditEvent[] = []
  const groups: ConsumerInfo[] = []
  const standalone: ConsumerInfo[] = []
  let permanentCount = 0
  for (const id of command.ids) {
    const check = tables.health.get(type, id)
    if (check?.status !== 'dead' || check.lastSeenAt > command.lastSeenAtMax) continue
    const { topic, groupName, isEphemeral, leases } = clients.get(id)!
    if (groupName !== undefined) {
      if (!command.includesGroups) continue
      groups.push(tables.consumers.get(id)!)
      const reason = `group ${groupName} of topic ${topic} was dead`
      auditEvents.push(tables.recordOfGroup(command, 'group-deleted', id, reason))
    } else if (leases !== undefined) standalone.push(tables.consumers.get(id)!)
    if (isEphemeral !== true) permanentCount++
    clients.remove(id)
    tables.health.remove(type, id)
    removed.push({ kind: type, id })
  }
  // The expiry of an ephemeral client is as routine as its deregistration, which is not recorded either.
  const count = cause === 'expired' ? permanentCount : removed.length
  if (count > 0)
    auditEvents.push(tables.record(command, `clients-${cause}`, 'cluster', `dead ${type}s: ${count}`))
  // Earlier levels have ignored the removal of other consumers than groups.
  const deleted = hadFeature(tables.settings.featureLevel, 'longestRetention')
    ? [...groups, ...standalone]
    : groups
  return {
    result: { count: removed.length },
    changes: { ...recordDeletedGroups(tables, deleted), removed, auditEvents },
  }
}
