import type { ErrorCode } from '@sluice/domain'
import type { Static, TSchema } from 'typebox'
import type { Need } from '../access/scopes.js'
import type { RequestDefinition } from './request.js'
import type { RETRY_RULES } from './retry-rules.js'

export type HttpMethod = 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'
type Example = Readonly<Record<string, unknown>>

interface Definition<Request, Response extends TSchema> {
  readonly method: HttpMethod
  /** The path as OpenAPI writes it, such as `/topics/{topic}`. */
  readonly path: string
  readonly servedBy: 'write-manager' | 'read-manager' | 'load-balancer'
  /** Under access control, the key of a request needs one of these scopes. */
  readonly scopes: readonly [Need, ...Need[]]
  readonly retry: keyof typeof RETRY_RULES
  /**
   * How the load balancer forwards a request, if not as plain HTTP. `relay` multiplexes many requests on one connection.
   * `stream` keeps the response open until the client disconnects.
   */
  readonly transport?: 'relay' | 'stream'
  /** Marks publishing and consuming. Every other request passes admission, which can queue or reject it. */
  readonly isCommonPath?: true
  /** The request can wait for messages (`wait_ms`), so a late response is not a fault. */
  readonly isLongPoll?: true
  /** The response can contain a `RawJson`, whose text must not be parsed. */
  readonly hasRawJson?: true
  /** The section of the HTTP API reference that lists the operation. */
  readonly tag:
    | 'Topics'
    | 'Producers'
    | 'Delays and schedules'
    | 'Consumers'
    | 'Consumer groups'
    | 'Jobs'
    | 'Dead letters'
    | 'Brokers'
    | 'Cluster'
    | 'Access keys'
    | 'Backup'
  readonly summary: string
  readonly description: string
  /** Descriptions of optional request headers. `Idempotency-Key` is added automatically if the retry rule supports it. */
  readonly headers?: Readonly<Record<string, string>>
  readonly request: RequestDefinition<Request>
  readonly response: Response
  readonly example?: { readonly params?: Example; readonly query?: Example; readonly body?: Example }
  /**
   * The error codes that are specific to this operation. A code that no operation lists is general, and any operation
   * can return it.
   */
  readonly errors?: readonly ErrorCode[]
}

export interface Operation<Request = unknown, Response extends TSchema = TSchema> extends Definition<
  Request,
  Response
> {
  /** The path as Fastify writes it, such as `/topics/:topic`. */
  readonly route: string
}

export function defineOperation<Request, Response extends TSchema>(
  definition: Definition<Request, Response>,
): Operation<Request, Response> {
  return { ...definition, route: definition.path.replaceAll(/\{(\w+)\}/g, ':$1') }
}

type DeepReadonly<T> = T extends object ? { readonly [Key in keyof T]: DeepReadonly<T[Key]> } : T

export type ResponseBody<Response extends TSchema> = DeepReadonly<Static<Response>>
