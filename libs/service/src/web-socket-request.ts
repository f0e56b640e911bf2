import { type IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/**
 * Creates an ordinary HTTP response for a protocol upgrade request. The connection closes after the response.
 * @returns `undefined`, after closing the connection, if the request was pipelined behind one that is still in flight
 */
export function responseOn(request: IncomingMessage, socket: Socket): ServerResponse | undefined {
  const response = new ServerResponse(request)
  response.shouldKeepAlive = false
  try {
    response.assignSocket(socket)
  } catch {
    socket.destroy()
    return undefined
  }
  // No timeout applies after an upgrade request, so the client must not be able to keep its half open.
  response.once('finish', () => socket.destroySoon())
  return response
}
