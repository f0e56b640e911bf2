import { askerNamed } from '@sluice/access'
import {
  API,
  BINARY_BODY_TYPE,
  encodeJson,
  parseProduceRequest,
  type ProduceRequest,
  type RelayedRequest,
} from '@sluice/contracts'
import type { RelayedRoute } from '@sluice/service'
import type { RequestIdentity } from './request-identity.js'
import type { ProduceService } from './produce-service.js'
import { isNewInTopic, runsOf } from './published.js'

/**
 * Returns the encoded response.
 * @param inRuns true for a binary body, which gives messages at consecutive offsets one entry with a `count`
 */
export async function produce(
  request: ProduceRequest,
  identity: RequestIdentity,
  produceService: ProduceService,
  inRuns = false,
): Promise<Uint8Array> {
  const { producerId, topic } = request
  const { messages, durability } = await produceService.publish(request, identity)
  const message = `${producerId === undefined ? 'Published' : `Producer ID ${producerId} published`} in topic ${topic}`
  const checking = produceService.missingGroups.warningsFor(request)
  const missing = checking && (await checking)
  const warnings = missing?.length === 0 ? undefined : missing
  if (request.single) {
    const one = messages[0]!
    if (!isNewInTopic(one) || warnings !== undefined)
      return encodeJson({ status: 'success', ...one, durability, warnings, message })
    // The most frequent response. Topic names contain nothing that JSON escapes.
    return Buffer.from(
      `{"status":"success","partition":"${one.partition}","offset":${one.offset},"timestamp":${one.timestamp},"durability":"${durability}","message":"${message}"}`,
    )
  }
  return encodeJson({
    status: 'success',
    count: messages.length,
    durability,
    messages: inRuns ? runsOf(messages) : messages,
    // Only 0.10.0 reads this. Remove it in the release after 0.11.0.
    accepts_unique_key: inRuns && request.hasUniqueKey !== true ? true : undefined,
    warnings,
    message,
  })
}

/** Returns the handlers of relayed requests, by path. */
export function relayedProduce(produceService: ProduceService): ReadonlyMap<string, RelayedRoute> {
  const registered: RelayedRoute = async (body, relayed) => {
    const inRuns = relayed.contentType === BINARY_BODY_TYPE
    return { body: await produce(parseProduceRequest(body), identityOf(relayed), produceService, inRuns) }
  }
  const unregistered: RelayedRoute = async (input, relayed, _caller, keyName) => {
    const { topic, isQuery, requestId } = relayed
    const request = API.publish.request.parse({ params: { topic }, body: isQuery ? undefined : input })
    const identity = { ...identityOf(relayed), by: askerNamed(keyName, requestId) }
    return { body: await produce(request, identity, produceService) }
  }
  return new Map([
    [API.produce.path, registered],
    [API.publish.path, unregistered],
  ])
}

function identityOf({ requestId, isClientSupplied, isRetry }: RelayedRequest): RequestIdentity {
  return {
    requestId,
    isClientSupplied,
    isRetry: isRetry && !isClientSupplied,
    isFirstAttempt: isClientSupplied && !isRetry,
  }
}
