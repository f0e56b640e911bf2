import { type AccessControl, admitRelayedCall } from '@sluice/access'
import { API, encodeJson, parseProduceRequest } from '@sluice/contracts'
import { RelayServer, type RelayServerOptions } from '@sluice/relay'
import { type HttpServiceOptions, relayedCalls, strangerLog } from '@sluice/service'
import type { CallIdentity } from './call-identity.js'
import type { Publishing } from './produce-service.js'

export interface ProduceParts {
  readonly publishing: Publishing
  readonly messageBytesMax: number
}

/** Stores the messages of a produce request, and returns the response with their offsets. */
export async function produce(
  body: unknown,
  identity: CallIdentity,
  { publishing, messageBytesMax }: ProduceParts,
): Promise<object> {
  const call = parseProduceRequest(body, { messageBytesMax })
  const { messages, durability } = await publishing.publish(call, identity)
  const message = `Producer ID ${call.producerId} published in topic ${call.topic}`
  if (call.single) {
    const { partition, offset, timestamp, duplicate } = messages[0]!
    return { status: 'success', partition, offset, timestamp, duplicate, durability, message }
  }
  return { status: 'success', count: messages.length, durability, messages, message }
}

/**
 * Serves the produce requests that load balancers forward over multiplexed (relay) connections, with the same responses
 * as over HTTP.
 */
export function relayedProduce(
  parts: ProduceParts &
    Pick<RelayServerOptions, 'nodeId' | 'credentials'> & {
      readonly service: HttpServiceOptions
      readonly access: AccessControl
    },
): RelayServer {
  const handle = relayedCalls(
    new Map([
      [
        API.produce.path,
        async (body, { requestId, isClientsId, isRetry }) => {
          const identity = { requestId, isClients: isClientsId, isRetry: isRetry && !isClientsId }
          return { body: encodeJson(await produce(body, identity, parts)) }
        },
      ],
    ]),
    parts.service,
    (call, responseHeaders) => admitRelayedCall(parts.access, call, responseHeaders),
  )
  const { nodeId, credentials, service, access } = parts
  return new RelayServer({
    nodeId,
    credentials,
    handle,
    // Stored messages stay stored, whether or not the producer receives the response.
    undelivered: () => undefined,
    onManagerCount: (count) => access.limits.shareAmong(count),
    onUntrusted: strangerLog(service.logger),
  })
}
