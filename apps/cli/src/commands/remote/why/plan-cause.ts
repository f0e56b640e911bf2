import type { AuditEvent } from '../audit-trail.js'

const CAUSES: Readonly<Record<string, string>> = {
  'asked-for': 'somebody asked for even replicas and leaders',
  'broker-added': 'a broker was added',
  'broker-removed': 'a broker is being removed',
  'replicas-missing': 'partitions lacked a replica, or a replica in another rack',
  'replicas-colocated': 'replicas of a partition shared a rack or a host',
  'broker-dead': 'a broker stayed dead',
}

/** Why a plan was made, from its first event: `broker-added (broker 4): 5 moves, 3 at once`. */
export function causeOfPlan({ reason, by }: Pick<AuditEvent, 'reason' | 'by'>): string {
  const [, code = '', broker] = /^([a-z-]+)(?: \(broker ([0-9]+)\))?/.exec(reason) ?? []
  const cause = (CAUSES[code] ?? reason).replace(
    'a broker',
    broker === undefined ? 'a broker' : `broker ${broker}`,
  )
  // The leader of the metadata makes most plans, which says nothing of their cause.
  return by === null || by.startsWith('broker ') ? cause : `${cause} (${by})`
}
