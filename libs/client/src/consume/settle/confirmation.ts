import type { Reply } from '../../requests/request.js'
import type { Delivery } from '../held/delivery.js'

/**
 * Sets `hasTakenEffect` of each delivery from the response to its ack or nack: false if the job had already finished.
 * It does nothing if the response lacks `already_finished`.
 */
export function recordEffects(deliveries: readonly Delivery[], reply: Reply): void {
  const ackIds = reply['already_finished']
  if (!Array.isArray(ackIds)) return
  const finished = ackIds.length === 0 ? undefined : new Set<unknown>(ackIds)
  for (const delivery of deliveries) delivery.hasTakenEffect = finished?.has(delivery.ackId) !== true
}
