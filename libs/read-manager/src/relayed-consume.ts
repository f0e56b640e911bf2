import {
  API,
  BINARY_BODY_TYPE,
  deliveryReceipt,
  type DeliveryReceipt,
  encodeJson,
  type Operation,
  parseConsumeRequest,
} from '@sluice/contracts'
import { arrivalsSeen } from '@sluice/foundation'
import type { Confirmations, RelayedRoute } from '@sluice/service'
import { consumeResponse } from './consume-response.js'
import type { ConsumeService } from './consume-service.js'
import { type SettlementParts, settlementHandlers } from './settlement-handlers.js'

export function relayedConsume(
  consumeService: ConsumeService,
  confirmations: Pick<Confirmations<DeliveryReceipt>, 'sent'>,
  parts: SettlementParts,
): ReadonlyMap<string, RelayedRoute> {
  const handlers = settlementHandlers(parts)
  const consume: RelayedRoute = async (
    input,
    { requestId, isRetry, isClientSupplied, attempt, contentType, confirms },
    caller,
  ) => {
    const request = parseConsumeRequest(input)
    const delivery = await consumeService.consume({
      consumerId: request.consumerId,
      topic: request.topic,
      topicField: request.topicField,
      member: request.member,
      worker: request.worker,
      hasOthers: request.hasOthers,
      defersLast: request.defersLast,
      sharesLast: request.sharesLast,
      startsAtOnce: request.startsAtOnce,
      waitMs: request.waitMs,
      messagesMax: request.messagesMax ?? 1,
      requestId,
      isRetry,
      isClientSupplied,
      // A response with a single message has no list, and so no binary form.
      isBinary: contentType === BINARY_BODY_TYPE && request.messagesMax !== undefined,
      attempt,
      caller,
    })
    const body = [consumeResponse(request, delivery), ...delivery.messages.values]
    const { receipt, leased } = delivery
    if (receipt === undefined) return { body }
    const isPending = delivery.isPending === true
    // An older load balancer does not report when it has sent the response.
    if (isPending && confirms !== true && !caller.gone) confirmations.sent(receipt)
    return {
      body,
      receipt: deliveryReceipt.encode(receipt),
      isLeased: leased && true,
      isPending: isPending ? confirms : undefined,
    }
  }
  return new Map([
    routeOf(API.acknowledge, handlers.acknowledge),
    routeOf(API.nack, handlers.nack),
    routeOf(API.release, handlers.release),
    routeOf(API.extend, handlers.extend),
    [API.consumeByBody.path, consume],
  ])
}

function routeOf<Request>(
  { path, request }: Operation<Request>,
  handle: (request: Request) => Promise<object>,
): [string, RelayedRoute] {
  const route: RelayedRoute = async (body) => {
    const parsed = request.parse({ body })
    // A consume request that arrived together with this one waits as long, so the broker receives both at once.
    await arrivalsSeen()
    return { body: encodeJson({ status: 'success', ...(await handle(parsed)) }) }
  }
  return [path, route]
}
