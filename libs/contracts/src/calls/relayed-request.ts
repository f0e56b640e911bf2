import { type ByteParts, ByteWriter, partsOf } from '@sluice/foundation'
import { BinaryReader, writeRequestId } from './binary.js'

export interface RelayedRequest {
  /** The public path as OpenAPI writes it, such as `/consumer/consume` or `/topics/{topic}/messages`. */
  readonly path: string
  /** The value of `{topic}` in the path. Managers that cannot decode it know no such path, and reject the request. */
  readonly topic?: string | undefined
  /** 32 hex digits, which retries keep. */
  readonly requestId: string
  /** The id in logs and in the response. It can differ from a `requestId` that the client chose. */
  readonly logId: string
  /** A later attempt has a higher number. */
  readonly attempt: number
  /** Another manager may already have executed the request. */
  readonly isRetry: boolean
  /** The client chose the request id and may retry with it. */
  readonly isClientSupplied: boolean
  /** The load balancer confirms a pending delivery. Otherwise the manager does. */
  readonly confirms?: true | undefined
  /** The client accepts errors as RFC 9457 problem details. */
  readonly wantsProblem: boolean
  /** Whether `body` holds the query string of the URL instead of JSON. */
  readonly isQuery: boolean
  /** The client's `Content-Type` header, or an empty string. */
  readonly contentType: string
  /** Identifies the load balancer's span, if the request is traced. */
  readonly traceparent?: string | undefined
  readonly tracestate?: string | undefined
  /** The client's `Authorization` header, or an empty string. */
  readonly authorization: string
  /** After decoding, it is a view of the received buffer, not a copy. */
  readonly body: Uint8Array
}

export interface RelayedResponse<Body extends ByteParts = Uint8Array> {
  /** HTTP status. */
  readonly status: number
  /** The body is RFC 9457 problem details instead of plain JSON. */
  readonly isProblem: boolean
  /** The request had a binary body. Only 0.10.0 reads this. Remove it in the release after 0.11.0. */
  readonly isBinary?: true | undefined
  /** Additional response headers, as alternating names and values. */
  readonly headers: readonly string[]
  /**
   * An opaque record of the messages in this response. If the response does not reach the client, the load balancer
   * sends the record to a manager, which requeues the messages. Empty if there is nothing to requeue.
   */
  readonly receipt: Uint8Array
  /** The receipt's messages are leased, so they are redelivered even if the loss of the response goes unnoticed. */
  readonly isLeased?: true | undefined
  /** The load balancer must confirm the receipt once it has sent the response. */
  readonly isPending?: true | undefined
  /** The JSON body. After decoding, it is a view of the received buffer. */
  readonly body: Body
}

/** The flag bits of an encoded relayed request. */
const RETRY = 1
const CLIENT_SUPPLIED = 2
const WANTS_PROBLEM = 4
const QUERY = 8
const OWN_LOG_ID = 16
const TOPIC = 32
const CONFIRMS = 64
/** The flag bits of an encoded relayed response. */
const PROBLEM = 1
const HEADERS = 2
const BINARY = 4
const LEASED = 8
const PENDING = 16
const NO_HEADERS: readonly string[] = []
/**
 * Matches the W3C trace context at the end of a relayed request's content type. A manager treats all bytes after the
 * fields that it knows as the request body, so the frame cannot have a new field. The `tracestate` is in base64url.
 */
const TRACE_PARAMETER =
  /(?:; sluice-trace-state=([\w-]+))?; sluice-trace=(00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2})$/

export function encodeRelayedRequest(request: RelayedRequest): readonly Uint8Array[] {
  const { path, topic, authorization } = request
  const contentType = contentTypeWithTrace(request)
  const hasOwnLogId = request.logId !== request.requestId
  const flags =
    (request.isRetry ? RETRY : 0) |
    (request.isClientSupplied ? CLIENT_SUPPLIED : 0) |
    (request.wantsProblem ? WANTS_PROBLEM : 0) |
    (request.isQuery ? QUERY : 0) |
    (request.confirms ? CONFIRMS : 0) |
    (hasOwnLogId ? OWN_LOG_ID : 0) |
    (topic === undefined ? 0 : TOPIC)
  const writer = writeRequestId(ByteWriter.open(), request.requestId).f64(request.attempt).u8(flags)
  if (hasOwnLogId) writeRequestId(writer, request.logId)
  writer.text(path).text(contentType).text(authorization)
  if (topic !== undefined) writer.text(topic)
  return [writer.finish(), request.body]
}

function contentTypeWithTrace({ contentType, traceparent, tracestate = '' }: RelayedRequest): string {
  if (traceparent === undefined) return contentType
  const state =
    tracestate === '' ? '' : `; sluice-trace-state=${Buffer.from(tracestate).toString('base64url')}`
  return `${contentType}${state}; sluice-trace=${traceparent}`
}

/** @throws BrokerError INVALID_REQUEST */
export function decodeRelayedRequest(bytes: Uint8Array): RelayedRequest {
  const reader = new BinaryReader(bytes)
  const requestId = reader.requestId()
  const attempt = reader.natural()
  const flags = reader.u8()
  const logId = (flags & OWN_LOG_ID) === 0 ? requestId : reader.requestId()
  const path = reader.text()
  const contentType = reader.text()
  const trace = TRACE_PARAMETER.exec(contentType)
  return {
    requestId,
    logId,
    attempt,
    isRetry: (flags & RETRY) !== 0,
    isClientSupplied: (flags & CLIENT_SUPPLIED) !== 0,
    wantsProblem: (flags & WANTS_PROBLEM) !== 0,
    isQuery: (flags & QUERY) !== 0,
    confirms: (flags & CONFIRMS) === 0 ? undefined : true,
    path,
    contentType: trace === null ? contentType : contentType.slice(0, trace.index),
    traceparent: trace?.[2],
    tracestate: trace?.[1] === undefined ? undefined : Buffer.from(trace[1], 'base64url').toString(),
    authorization: reader.text(),
    topic: (flags & TOPIC) === 0 ? undefined : reader.text(),
    body: reader.rest(),
  }
}

export function encodeRelayedResponse(response: RelayedResponse<ByteParts>): readonly Uint8Array[] {
  const { status, isProblem, headers, receipt, body } = response
  const flags =
    (isProblem ? PROBLEM : 0) |
    (headers.length === 0 ? 0 : HEADERS) |
    (response.isBinary ? BINARY : 0) |
    (response.isLeased ? LEASED : 0) |
    (response.isPending ? PENDING : 0)
  const writer = ByteWriter.open().u32(status).u8(flags)
  // A header never contains a line break.
  if (headers.length > 0) writer.text(headers.join('\n'))
  return [writer.u32(receipt.length).raw(receipt).finish(), ...partsOf(body)]
}

/** @throws BrokerError INVALID_REQUEST */
export function decodeRelayedResponse(bytes: Uint8Array): RelayedResponse {
  const reader = new BinaryReader(bytes)
  const status = reader.u32()
  const flags = reader.u8()
  return {
    status,
    isProblem: (flags & PROBLEM) !== 0,
    isBinary: (flags & BINARY) === 0 ? undefined : true,
    isLeased: (flags & LEASED) === 0 ? undefined : true,
    isPending: (flags & PENDING) === 0 ? undefined : true,
    headers: (flags & HEADERS) === 0 ? NO_HEADERS : reader.text().split('\n'),
    receipt: reader.bytes(reader.u32()),
    body: reader.rest(),
  }
}
