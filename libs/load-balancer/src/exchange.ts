import type { IncomingMessage, ServerResponse } from 'node:http'
import { CHALLENGE } from '@sluice/contracts'
import type { BrokerError } from '@sluice/domain'
import { failureAnswer, wantsProblem } from '@sluice/service'

/** A client's request that has arrived whole, and the response that waits for an answer. */
export interface Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** For the answer's `x-request-id`. */
  readonly id: string
  /** `null` when the request has none. */
  readonly body: Buffer | null
}

/** Answers a call that no manager answers. */
export function answerFailure(
  { request, response, id }: Omit<Exchange, 'body'>,
  error: BrokerError,
  { closes = false }: { readonly closes?: boolean } = {},
): void {
  const { status, contentType, body } = failureAnswer(error, {
    component: 'load-balancer',
    wantsProblem: wantsProblem(request.headers.accept),
    url: request.url ?? '/',
  })
  response.writeHead(status, {
    'content-type': contentType,
    'content-length': Buffer.byteLength(body),
    'x-request-id': id,
    ...(status === 401 ? { 'www-authenticate': CHALLENGE } : {}),
    ...(closes ? { connection: 'close' } : {}),
  })
  response.end(body)
}

/** Its end of the connection is closed, though the connection may not be yet. */
export function hasLeft({ request: { socket } }: Pick<Exchange, 'request'>): boolean {
  return socket.destroyed || socket.readableEnded
}
