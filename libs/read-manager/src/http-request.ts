import { type RequestFacts, readRequestFacts } from '@sluice/contracts'
import { randomId } from '@sluice/foundation'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Caller } from './consume/caller.js'
import type { StreamClient } from './stream/stream-client.js'

/** Reads the headers that the load balancer adds. A request without an id gets a new one. */
export function requestFactsOf({ headers }: FastifyRequest): Pick<
  RequestFacts,
  'isRetry' | 'isClientSupplied' | 'attempt'
> & { readonly requestId: string } {
  const { requestId = randomId(), isRetry, isClientSupplied, attempt } = readRequestFacts(headers)
  return { requestId, isRetry, isClientSupplied, attempt }
}

const EVENT_STREAM = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-cache, no-transform',
  // Some proxies buffer responses unless they are told not to.
  'x-accel-buffering': 'no',
  connection: 'close',
}

export function streamClientOf(reply: FastifyReply): StreamClient {
  const caller = callerOf(reply)
  const headers = reply.getHeaders()
  const { raw } = reply.hijack()
  // Closing the connection ends the stream. Chunked encoding would cost three writes per chunk instead of one.
  raw.removeHeader('transfer-encoding')
  for (const [name, value] of Object.entries(headers)) if (value !== undefined) raw.setHeader(name, value)
  raw.writeHead(200, EVENT_STREAM)
  return {
    get gone() {
      return caller.gone
    },
    onGone: (listener) => caller.onGone(listener),
    write: (events) =>
      new Promise((resolve) => {
        if (caller.gone || raw.write(events)) {
          resolve()
          return
        }
        const go = (): void => {
          raw.off('drain', go)
          raw.off('close', go)
          resolve()
        }
        raw.once('drain', go)
        raw.once('close', go)
      }),
  }
}

export function callerOf(reply: FastifyReply): Caller {
  const { raw } = reply
  return {
    get gone() {
      // The client's side of the connection closes first.
      return raw.destroyed || raw.socket?.destroyed === true || raw.socket?.readableEnded === true
    },
    onGone: (listener) => raw.once('close', listener),
  }
}
