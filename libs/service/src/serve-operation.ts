import { type Operation, type ResponseBody, withClientSpelling } from '@sluice/contracts'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'

/**
 * A handler returns the documented response without its `status`, or a whole response that it has already encoded as JSON.
 * A stream, whose documented response is a string, writes its response itself.
 */
type Result<Body> = Body extends string ? undefined : Omit<Body, 'status'> | Uint8Array

/** Registers the route of an operation. The handler receives the validated request, and the HTTP exchange for anything else. */
export function serve<Request, Response extends Operation['response']>(
  app: FastifyInstance,
  { method, route, request }: Operation<Request, Response>,
  handle: (
    request: Request,
    http: FastifyRequest,
    reply: FastifyReply,
  ) => NoInfer<Result<ResponseBody<Response>> | Promise<Result<ResponseBody<Response>>>>,
): void {
  app.route({
    method,
    url: route,
    handler: async (http, reply) => {
      try {
        const result: object | undefined = await handle(request.parse(http), http, reply)
        if (result === undefined) return undefined
        if (!ArrayBuffer.isView(result)) return { status: 'success', ...result }
        void reply.type('application/json; charset=utf-8')
        return result
      } catch (error) {
        throw withClientSpelling(error, http.body)
      }
    },
  })
}
