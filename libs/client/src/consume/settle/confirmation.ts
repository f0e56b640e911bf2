import type { Reply } from '../../requests/request.js'
import type { Delivery } from '../held/delivery.js'

/** Records for which deliveries a successful ack or nack request has decided the outcome, if the cluster reports that. */
export function recordEffects(deliveries: readonly Delivery[], reply: Reply): void {
  const ackIds = reply['already_finished']
  if (!Array.isArray(ackIds)) return
  const finished = ackIds.length === 0 ? undefined : new Set<unknown>(ackIds)
  for (const delivery of deliveries) delivery.hasTakenEffect = finished?.has(delivery.ackId) !== true
}
