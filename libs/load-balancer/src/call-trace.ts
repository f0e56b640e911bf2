import { type TracedStep, tracesOfMessages, type Tracing } from '@sluice/service'
import type { Exchange } from './exchange.js'
import type { RouteRule } from './routes.js'

/**
 * Begins to record a call. It belongs to the trace that its headers name, or else to that of its first message: client
 * libraries send messages of many traces in one call.
 * @returns undefined for a call that is not recorded
 */
export function beginTrace(
  tracing: Tracing,
  { managers, path }: RouteRule,
  { request, body }: Pick<Exchange, 'request' | 'body'>,
): TracedStep | undefined {
  const traces = managers === 'write' && body !== null ? tracesOfMessages(body) : []
  const given = request.headers['traceparent']
  const parent = typeof given === 'string' ? given : traces[0]
  const method = request.method ?? 'GET'
  const step = tracing.begin(`${method} ${path}`, {
    parent,
    attributes: { 'http.request.method': method, 'http.route': path },
  })
  step?.link(traces.filter((trace) => trace !== parent))
  return step
}
