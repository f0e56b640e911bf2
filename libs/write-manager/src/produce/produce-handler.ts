import { type AccessControl, admitRelayedRequest } from '@sluice/access'
import { API, BINARY_BODY_TYPE, encodeJson, parseProduceRequest } from '@sluice/contracts'
import { RelayServer, type RelayServerOptions } from '@sluice/relay'
import { type HttpServiceOptions, relayedRequests, strangerLog } from '@sluice/service'
import type { RequestIdentity } from './request-identity.js'
import type { ProduceService } from './produce-service.js'
import { runsOf } from './published.js'

/** @param inRuns true to give messages at consecutive offsets one entry with a `count` */
export async function produce(
  body: unknown,
  identity: RequestIdentity,
  produceService: ProduceService,
  inRuns = false,
): Promise<object> {
  const request = parseProduceRequest(body)
  const { messages, durability } = await produceService.publish(request, identity)
  const message = `Producer ID ${request.producerId} published in topic ${request.topic}`
  if (request.single) return { status: 'success', ...messages[0], durability, message }
  return {
    status: 'success',
    count: messages.length,
    durability,
    messages: inRuns ? runsOf(messages) : messages,
    message,
  }
}

/** Serves relayed produce requests, with the same responses as over HTTP. */
export function relayedProduce(
  parts: Pick<RelayServerOptions, 'nodeId' | 'credentials' | 'clusterView' | 'countReachable'> & {
    readonly produceService: ProduceService
    readonly service: HttpServiceOptions
    readonly access: AccessControl
    readonly isReady: () => boolean
  },
): RelayServer {
  const handle = relayedRequests(
    new Map([
      [
        API.produce.path,
        async (body, { requestId, isClientSupplied, isRetry, contentType }) => {
          const identity = {
            requestId,
            isClientSupplied,
            isRetry: isRetry && !isClientSupplied,
            isFirstAttempt: isClientSupplied && !isRetry,
          }
          const inRuns = contentType === BINARY_BODY_TYPE
          return { body: encodeJson(await produce(body, identity, parts.produceService, inRuns)) }
        },
      ],
    ]),
    parts.service,
    (request, responseHeaders) => admitRelayedRequest(parts.access, request, responseHeaders),
  )
  const { nodeId, credentials, service, access } = parts
  return new RelayServer({
    nodeId,
    credentials,
    handle,
    // Stored messages stay stored, whether or not the producer receives the response.
    undelivered: () => undefined,
    health: () => ({ isReady: parts.isReady(), hasAccessControl: access.isOn }),
    clusterView: parts.clusterView,
    countReachable: parts.countReachable,
    onManagerCount: (count) => access.limits.shareAmong(count),
    onUntrusted: strangerLog(service.logger),
  })
}
