import { randomBytes } from 'node:crypto'
import { type CallFacts, readCallFacts } from '@sluice/contracts'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Caller } from './consume/caller.js'
import type { StreamClient } from './stream/stream-client.js'

/**
 * What the load balancer says of the call. The request id is the one under which brokers know it; a call that came
 * without one gets a new id.
 */
export function callFactsOf({
  headers,
}: FastifyRequest): Pick<CallFacts, 'isRetry' | 'tryNumber'> & { readonly requestId: string } {
  const { requestId = randomBytes(16).toString('hex'), isRetry, tryNumber } = readCallFacts(headers)
  return { requestId, isRetry, tryNumber }
}

/** The fields of a GET: its JSON body, else its query. */
export function inputOf(request: FastifyRequest): unknown {
  return request.body ?? request.query
}

const EVENT_STREAM = {
  'content-type': 'text/event-stream; charset=utf-8',
  'cache-control': 'no-cache, no-transform',
  // Some proxies gather what they pass on unless they are told not to.
  'x-accel-buffering': 'no',
  connection: 'close',
}

/** Begins an answer of server-sent events. */
export function streamClientOf(reply: FastifyReply): StreamClient {
  const caller = callerOf(reply)
  const headers = reply.getHeaders()
  const { raw } = reply.hijack()
  // The end of the connection is the end of the stream: chunks would cost three writes each in place of one.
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

/** The HTTP client, which may disconnect before it is answered. */
export function callerOf(reply: FastifyReply): Caller {
  const { raw } = reply
  return {
    get gone() {
      // The caller's end of the connection closes first.
      return raw.destroyed || raw.socket?.destroyed === true || raw.socket?.readableEnded === true
    },
    onGone: (listener) => raw.once('close', listener),
  }
}
