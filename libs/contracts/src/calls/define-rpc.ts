import { BrokerError } from '@sluice/domain'
import { decodeJson, encodeJson, malformed } from './binary.js'
import { type Codec, type Field, field, rest } from './field.js'
import { checked, type Shape } from './json-shape.js'

interface Rules<Request> {
  /** The number on the wire, which is never reassigned. */
  readonly method: number
  /**
   * What a client does when a leader's response is lost. It retries a `query` and an `idempotent` change, and sends a
   * `once` change no second time. A change that may have taken effect fails with TIMEOUT, and never with NO_QUORUM.
   */
  readonly retry: 'query' | 'idempotent' | 'once'
  /**
   * Marks publishing, delivery, Raft, heartbeats and health checks. Every other request passes the broker's admission,
   * which can queue or reject it.
   */
  readonly isCommonPath?: true
  /** Exempts some requests from retries. */
  isRetriable?(request: Request): boolean
  /** Marks a long poll, and returns how long the broker may delay its response. */
  waitMs?(request: Request): number
  /** The `call` label in the broker's latency histogram. Long polls and rare RPCs have none, and are not measured. */
  readonly metricLabel?: string
}

interface Definition<Request, Response> extends Rules<NoInfer<Request>> {
  readonly request: Field<Request> | Codec<Request> | Shape<Request>
  readonly response: Codec<Response> | Shape<Response>
}

export interface Rpc<Request = unknown, Response = unknown> extends Pick<
  Rules<Request>,
  'method' | 'retry' | 'isCommonPath' | 'metricLabel'
> {
  readonly request: Codec<Request>
  readonly response: Codec<Response>
}

interface PartitionCall<Request> {
  readonly raftGroupId: number
  readonly request: Request
}

export interface PartitionRpc<Request = unknown, Response = unknown>
  extends Rpc<PartitionCall<Request>, Response>, Rules<Request> {
  readonly isPartitionRpc: true
}

/** Defines an RPC to one broker, or to the metadata leader. */
export function brokerRpc<Request, Response>(
  definition: Omit<Definition<Request, Response>, 'isRetriable' | 'waitMs'>,
): Rpc<Request, Response> {
  const { request, response } = definition
  return {
    ...definition,
    request: 'mismatch' in request ? jsonCodec(request, malformed) : request,
    response: 'mismatch' in response ? jsonResponse(response) : response,
  }
}

/** Defines an RPC to a partition's leader. The partition's Raft group id precedes the request on the wire. */
export function partitionRpc<Request, Response>(
  definition: Definition<Request, Response>,
): PartitionRpc<Request, Response> {
  const rpc = brokerRpc<Request, Response>(definition)
  const body = 'read' in definition.request ? definition.request : embedded(rest, rpc.request)
  const request = field<PartitionCall<Request>>({
    write: (writer, call) => body.write(writer.u32(call.raftGroupId), call.request),
    read: (reader) => ({ raftGroupId: reader.u32(), request: body.read(reader) }),
  })
  return { ...definition, request, response: rpc.response, isPartitionRpc: true }
}

/** Sends one attempt of an RPC over a connection. */
export async function callRpc<Request, Response, Options>(
  link: { request(method: number, payload: Uint8Array, options: Options): Promise<Uint8Array> },
  rpc: Rpc<Request, Response>,
  request: NoInfer<Request>,
  options: NoInfer<Options>,
): Promise<Response> {
  return rpc.response.decode(await link.request(rpc.method, rpc.request.encode(request), options))
}

/** Payloads that carry nothing, and that the receiver ignores. */
export const noBytes: Codec<void> = { encode: () => new Uint8Array(0), decode: () => undefined }
export const emptyJson: Codec<void> = { encode: () => encodeJson({}), decode: () => undefined }

/** Puts a payload inside a binary field. */
export function embedded<T>(container: Field<Uint8Array>, codec: Codec<T>): Field<T> {
  return container.map(
    (bytes) => codec.decode(bytes),
    (value) => codec.encode(value),
  )
}

export function jsonResponse<T>(shape: Shape<T>): Codec<T> {
  return jsonCodec(shape, badResponse)
}

export function badResponse(why: string): BrokerError {
  return new BrokerError('BAD_UPSTREAM_ANSWER', `a broker's response is malformed: ${why}`, {
    component: 'broker',
    outcome: 'unknown',
  })
}

function jsonCodec<T>(shape: Shape<T>, failure: (why: string) => Error): Codec<T> {
  return { encode: encodeJson, decode: (bytes) => checked(shape, decodeJson(bytes), failure) }
}
