import { type AccessControl, admitRelayedRequest } from '@sluice/access'
import { API, decodeReceipt, encodeReceipt, parseConsumeRequest } from '@sluice/contracts'
import { type RelayHandler, RelayServer, type RelayServerOptions } from '@sluice/relay'
import { type HttpServiceOptions, relayedRequests, strangerLog } from '@sluice/service'
import { consumeResponse } from './consume-response.js'
import type { ConsumeService } from './consume-service.js'

/**
 * Serves the consume requests that load balancers forward over multiplexed (relay) connections, with the same responses
 * as over HTTP.
 */
export function relayedConsume(
  parts: Pick<RelayServerOptions, 'nodeId' | 'credentials'> & {
    readonly consumeService: ConsumeService
    readonly service: HttpServiceOptions
    readonly access: AccessControl
  },
): RelayServer {
  const { nodeId, credentials, consumeService, service, access } = parts
  const handle: RelayHandler = relayedRequests(
    new Map([
      [
        API.consumeByBody.path,
        async (input, { requestId, isRetry, tryNumber }, caller) => {
          const request = parseConsumeRequest(input)
          const delivery = await consumeService.consume({
            consumerId: request.consumerId,
            topic: request.topic,
            topicField: request.topicField,
            member: request.member,
            hasOthers: request.hasOthers,
            defersLast: request.defersLast,
            waitMs: request.waitMs,
            messagesMax: request.messagesMax ?? 1,
            requestId,
            isRetry,
            tryNumber,
            caller,
          })
          const body = consumeResponse(request, delivery)
          const { receipt } = delivery
          return receipt === undefined ? { body } : { body, receipt: encodeReceipt(receipt) }
        },
      ],
    ]),
    service,
    (request, responseHeaders) => admitRelayedRequest(access, request, responseHeaders),
  )
  return new RelayServer({
    nodeId,
    credentials,
    handle,
    undelivered: (receipt) => consumeService.undelivered(decodeReceipt(receipt)),
    onManagerCount: (count) => access.limits.shareAmong(count),
    onUntrusted: strangerLog(service.logger),
  })
}
