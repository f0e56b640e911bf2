import { type Operation, OPERATIONS, type ResponseBody, withClientSpelling } from '@sluice/contracts'
import { type Admission, exactJson, Task } from '@sluice/foundation'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import { abandonmentOf, clientDisconnected } from './open-admission.js'

/**
 * The documented response without `status`, or one that is already encoded as JSON. A stream's handler writes the
 * response itself.
 */
type Result<Body> = Body extends string ? undefined : Omit<Body, 'status'> | Uint8Array

interface OperationLimits {
  readonly admission: Admission
  /** Names the access key of an authenticated request. */
  readonly ownerOf: (http: FastifyRequest) => string
}

/** The fields of a parsed request that say what it waits for. */
interface Target {
  readonly topic?: string
  readonly id?: { readonly partition?: number }
  readonly waitMs?: number
}

const limitsByApp = new WeakMap<FastifyInstance, OperationLimits>()

/** Makes the operations that are served from now on pass admission, unless they are on the common path. */
export function limitOperations(app: FastifyInstance, limits: OperationLimits): void {
  limitsByApp.set(app, limits)
}

/** Registers the HTTP route of an API operation. */
export function serve<Request, Response extends Operation['response']>(
  app: FastifyInstance,
  operation: Operation<Request, Response>,
  handle: (
    request: Request,
    http: FastifyRequest,
    reply: FastifyReply,
  ) => NoInfer<Result<ResponseBody<Response>> | Promise<Result<ResponseBody<Response>>>>,
): void {
  const { method, route, request, hasRawJson, isCommonPath, isLongPoll } = operation
  const limits = isCommonPath === true ? undefined : limitsByApp.get(app)
  const name = OPERATIONS.find((one) => one.method === method && one.route === route)?.id ?? route
  const payloadOf = (result: object, reply: FastifyReply): object => {
    const isEncoded = ArrayBuffer.isView(result)
    if (!isEncoded && hasRawJson !== true) return { status: 'success', ...result }
    void reply.type('application/json; charset=utf-8')
    return isEncoded ? result : Buffer.from(exactJson({ status: 'success', ...result }))
  }
  const respond = async (
    parsed: Request,
    http: FastifyRequest,
    reply: FastifyReply,
    owner?: string,
  ): Promise<void> => {
    const result: object | undefined = await handle(parsed, http, reply)
    if (result === undefined) return
    // Requests that have awaited the same event would otherwise all be serialised in one turn.
    const task = owner === undefined ? undefined : new Task(name, { owner })
    if (task?.isDue() === true) await task.yield()
    void reply.send(payloadOf(result, reply))
  }
  const respondInTurn = (parsed: Request, http: FastifyRequest, reply: FastifyReply): Promise<void> => {
    if (limits === undefined) return respond(parsed, http, reply)
    const { topic = '', id, waitMs = 0 } = (parsed ?? {}) as Target
    const applicant = {
      owner: limits.ownerOf(http),
      operation: name,
      resource: typeof parsed === 'string' ? parsed : `${topic}/${id?.partition ?? ''}`,
      caller: {
        get signal() {
          return abandonmentOf(reply.raw)
        },
      },
      isParked: () => isLongPoll === true && waitMs > 0,
    }
    return limits.admission.run(applicant, () => {
      // Its signal aborts only in a later slice.
      if (reply.raw.destroyed) throw clientDisconnected()
      return respond(parsed, http, reply, applicant.owner)
    })
  }
  app.route({
    method,
    url: route,
    handler: async (http, reply) => {
      try {
        await respondInTurn(request.parse(http), http, reply)
        return await reply
      } catch (error) {
        throw withClientSpelling(error, http.body)
      }
    },
  })
}
