import type { RelayHandler } from '@sluice/relay'
import { tracesOfMessages } from './message-traces.js'
import type { Tracing } from './tracing.js'

const NAMES: Readonly<Record<string, string>> = {
  '/producer/produce': 'publish',
  '/consumer/consume': 'deliver',
}

/** Records a span for each relayed request that the load balancer marked as traced. */
export function tracedRelay(handle: RelayHandler, tracing: Tracing): RelayHandler {
  return async (request, caller) => {
    const parent = request.traceparent
    const step =
      parent === undefined ? undefined : tracing.begin(NAMES[request.path] ?? request.path, { parent })
    if (step === undefined) return handle(request, caller)
    const response = await tracing.within(step, () => handle(request, caller))
    if (request.path === '/consumer/consume') step.link(tracesOfMessages(response.body))
    step.end(response.status)
    return response
  }
}
