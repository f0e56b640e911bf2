import type { AuditEvent } from '../audit-trail.js'

const CAUSES: Readonly<Record<string, string>> = {
  'asked-for': 'a rebalance was requested',
  'broker-added': 'a broker was added',
  'broker-removed': 'a broker is being removed',
  'replicas-missing': 'partitions lacked a replica, or a replica in another rack',
  'replicas-colocated': 'replicas of a partition shared a rack or a host',
  'replicas-surplus': 'a replication factor was lowered',
  'broker-dead': 'a broker stayed dead',
}

/**
 * Describes why a rebalance plan was created, given the reason in its first audit event, such as `broker-added (broker
 * 4): …`.
 */
export function causeOfPlan({ reason, by }: Pick<AuditEvent, 'reason' | 'by'>): string {
  const [, code = '', broker] = /^([a-z-]+)(?: \(broker ([0-9]+)\))?/.exec(reason) ?? []
  const cause = (CAUSES[code] ?? reason).replace(
    'a broker',
    broker === undefined ? 'a broker' : `broker ${broker}`,
  )
  // Omit a requester that is a broker: the metadata leader creates most plans, whatever their cause.
  return by === null || by.startsWith('broker ') ? cause : `${cause} (${by})`
}
