import type { Api } from '@sluice/kafka-protocol'
import type { KafkaAccess } from './kafka-access.js'
import type { KafkaClient } from './kafka-client.js'

export interface RequestContext {
  readonly version: number
  readonly clientId: string
  /** The IP address of the client. */
  readonly clientHost: string
  /** The name of the listener that received the request. Responses must carry the addresses with this name. */
  readonly listener: string
  /** The monotonic time at which the connection was accepted. */
  readonly connectedAt: number
  readonly access: KafkaAccess
  readonly client: KafkaClient
  /** Identifies the connections that share a quota. */
  readonly tenant: string
  readonly onRejected: (reason: string) => void
  /** Aborted when the connection closes, unless a stopping broker has ended it. */
  readonly signal: AbortSignal
  /** Lets the connection start its next request before this one has a response. Only a pipelined handler may call it. */
  readonly startNext: () => void
}

/** Serves one API. A connection runs its requests one at a time, and closes if a handler throws. */
export interface Handler {
  readonly api: Api
  /** Returns the response, or `undefined` if the request gets none. */
  readonly respond: (request: unknown, context: RequestContext) => unknown
  /** True if a request may start while earlier ones that have called `startNext` still wait for their responses. */
  readonly isPipelined?: boolean
}

export function handle<Request, Response>(
  api: Api<Request, Response>,
  respond: (
    request: Request,
    context: RequestContext,
  ) => NoInfer<Response | undefined> | Promise<NoInfer<Response | undefined>>,
): Handler {
  return { api, respond } as unknown as Handler
}
