import { clientDisconnected, SMALL_RESPONSE_BYTES, UnsentResponses, whenWritten } from '@sluice/service'
import type { FastifyInstance, FastifyReply } from 'fastify'
import type { Outlets, ResponseBudget } from './response-budget.js'

/** What a page of jobs, or the data of one, is assumed to need until its topic's first response. */
const PAGE_BYTES = 2 * 1024 * 1024

/** Adds the unsent responses of a read manager's HTTP routes to those of its relay. Call it before adding the routes. */
export function watchOutlets(app: FastifyInstance, relay: Outlets): Outlets {
  const unsent = new UnsentResponses()
  app.addHook('onSend', (http, reply, payload, done) => {
    const sizeBytes = typeof payload === 'string' || Buffer.isBuffer(payload) ? payload.length : 0
    if (sizeBytes > SMALL_RESPONSE_BYTES) whenWritten(reply.raw, unsent.add(http.raw.socket, sizeBytes))
    done()
  })
  return {
    get unsentBytes() {
      return relay.unsentBytes
    },
    get clientUnsentBytes() {
      return Math.max(relay.clientUnsentBytes, unsent.sharedBytes)
    },
  }
}

/**
 * Waits for room for an HTTP response that cannot shrink, and holds it until the response has ended.
 * @throws BrokerError OVERLOADED
 */
export async function admitResponse(
  responses: ResponseBudget,
  topic: string,
  reply: FastifyReply,
): Promise<void> {
  const reservation = await responses.reserve({
    topic: `${reply.routeOptions.url}\n${topic}`,
    messagesMax: 1,
    bytesMax: PAGE_BYTES,
  })
  whenWritten(reply.raw, (isSent) => {
    reservation.fill([{ length: Number(reply.getHeader('content-length') ?? 0) }])
    responses.release(reservation, isSent && reply.statusCode === 200 ? 1 : 0)
  })
  if (reply.raw.req.socket.destroyed) throw clientDisconnected()
}
