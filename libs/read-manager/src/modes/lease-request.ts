import type { LeaseRequest } from '@sluice/contracts'
import { identityOf, type PassRequest } from '../consume/consume-request.js'

/** The fields of a lease request that change while a consume request collects its messages. */
type Room = Pick<LeaseRequest, 'messagesMax' | 'bytesMax'> &
  Partial<Pick<LeaseRequest, 'hasOthers' | 'lookupOnly' | 'isRanked'>>

export function leaseRequestOf(request: PassRequest, room: Room): LeaseRequest {
  const terms = request.consumer.leases!
  const { leaseMs, deliveriesMax, order = 'any', parksDead = false } = terms
  const { consumerId, requestId, attempt, skipDeleted } = identityOf(request)
  return {
    consumerId,
    requestId,
    attempt,
    skipDeleted,
    messagesMax: room.messagesMax,
    bytesMax: room.bytesMax,
    hasOthers: request.hasOthers === true || room.hasOthers === true,
    defersLast: request.defersLast === true,
    sharesLast: request.sharesLast === true,
    startsAtOnce: request.startsAtOnce,
    isRanked: room.isRanked,
    stallsMax: terms.stallsMax,
    worker: request.worker,
    lookupOnly: room.lookupOnly === true,
    leaseMs,
    deliveriesMax,
    order,
    parksDead,
    keyLimits: (terms.keyConcurrency ?? terms.keyRateLimit) === undefined ? undefined : terms,
    isFiltered: terms.filter !== undefined,
  }
}
