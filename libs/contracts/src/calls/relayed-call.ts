import { BinaryReader, BinaryWriter } from './binary.js'

/** A client's call on its way from a load balancer to a manager: what is left of the HTTP request. */
export interface RelayedCall {
  /** The public path, such as `/consumer/consume`. */
  readonly path: string
  /** 32 hex digits; the same when the call is sent again. */
  readonly requestId: string
  /** The id by which logs and the client's answer name the call: another one where the client chose `requestId`. */
  readonly logId: string
  /** Which try of the call this is, as load balancers count: later ones have larger numbers. */
  readonly tryNumber: number
  /** Another manager may have carried out the call. */
  readonly isRetry: boolean
  /** The client chose the id, and may send the call again under it. */
  readonly isClientsId: boolean
  /** The client wants failures as problem details. */
  readonly wantsProblem: boolean
  /** `body` is the query of the address, not a JSON text. */
  readonly isQuery: boolean
  /** As the client sent it; empty when it did not. */
  readonly contentType: string
  /** The W3C `traceparent` of the load balancer's span. Absent if the request is not traced. */
  readonly traceparent?: string | undefined
  /** The header of the same name; empty when the client sent none. */
  readonly authorization: string
  /** A view of the received memory when decoded. */
  readonly body: Uint8Array
}

/** A manager's answer to a relayed call. */
export interface RelayedAnswer {
  /** HTTP status. */
  readonly status: number
  /** The body is problem details; else plain JSON. */
  readonly isProblem: boolean
  /** Headers beside those that every answer has, names and values in turn. */
  readonly headers: readonly string[]
  /** For the manager, should the client not get the answer; empty when that changes nothing. */
  readonly receipt: Uint8Array
  /** JSON. A view of the received memory when decoded. */
  readonly body: Uint8Array
}

/** Flags of a call. */
const RETRY = 1
const CLIENTS_ID = 2
const WANTS_PROBLEM = 4
const QUERY = 8
const OWN_LOG_ID = 16
/** Flags of an answer. */
const PROBLEM = 1
const HEADERS = 2
const NO_HEADERS: readonly string[] = []
/**
 * On the wire, `traceparent` is a parameter of the content type, which every version of the managers accepts. A separate field
 * would shift the body, which older managers read as the rest of the frame.
 */
const TRACE_PARAMETER = /; sluice-trace=(00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2})$/

export function encodeRelayedCall(call: RelayedCall): Uint8Array {
  const { path, traceparent, authorization } = call
  const contentType =
    traceparent === undefined ? call.contentType : `${call.contentType}; sluice-trace=${traceparent}`
  const hasOwnLogId = call.logId !== call.requestId
  const flags =
    (call.isRetry ? RETRY : 0) |
    (call.isClientsId ? CLIENTS_ID : 0) |
    (call.wantsProblem ? WANTS_PROBLEM : 0) |
    (call.isQuery ? QUERY : 0) |
    (hasOwnLogId ? OWN_LOG_ID : 0)
  const idBytes = hasOwnLogId ? 32 : 16
  const texts = Buffer.byteLength(path) + Buffer.byteLength(contentType) + Buffer.byteLength(authorization)
  const writer = new BinaryWriter(idBytes + 8 + 1 + 12 + texts + call.body.length)
    .requestId(call.requestId)
    .natural(call.tryNumber)
    .u8(flags)
  if (hasOwnLogId) writer.requestId(call.logId)
  return writer.text(path).text(contentType).text(authorization).raw(call.body).bytes
}

/** @throws BrokerError INVALID_REQUEST */
export function decodeRelayedCall(bytes: Uint8Array): RelayedCall {
  const reader = new BinaryReader(bytes)
  const requestId = reader.requestId()
  const tryNumber = reader.natural()
  const flags = reader.u8()
  const logId = (flags & OWN_LOG_ID) === 0 ? requestId : reader.requestId()
  const path = reader.text()
  const contentType = reader.text()
  const trace = TRACE_PARAMETER.exec(contentType)
  return {
    requestId,
    logId,
    tryNumber,
    isRetry: (flags & RETRY) !== 0,
    isClientsId: (flags & CLIENTS_ID) !== 0,
    wantsProblem: (flags & WANTS_PROBLEM) !== 0,
    isQuery: (flags & QUERY) !== 0,
    path,
    contentType: trace === null ? contentType : contentType.slice(0, trace.index),
    traceparent: trace?.[1],
    authorization: reader.text(),
    body: reader.rest(),
  }
}

export function encodeRelayedAnswer(answer: RelayedAnswer): Uint8Array {
  const { status, isProblem, receipt, body } = answer
  // Most answers have none. No header has a line break in it.
  const headers = answer.headers.length === 0 ? undefined : Buffer.from(answer.headers.join('\n'))
  const headersBytes = headers === undefined ? 0 : 4 + headers.length
  const writer = new BinaryWriter(4 + 1 + headersBytes + 4 + receipt.length + body.length)
    .u32(status)
    .u8((isProblem ? PROBLEM : 0) | (headers === undefined ? 0 : HEADERS))
  if (headers !== undefined) writer.u32(headers.length).raw(headers)
  return writer.u32(receipt.length).raw(receipt).raw(body).bytes
}

/** @throws BrokerError INVALID_REQUEST */
export function decodeRelayedAnswer(bytes: Uint8Array): RelayedAnswer {
  const reader = new BinaryReader(bytes)
  const status = reader.u32()
  const flags = reader.u8()
  return {
    status,
    isProblem: (flags & PROBLEM) !== 0,
    headers: (flags & HEADERS) === 0 ? NO_HEADERS : reader.text().split('\n'),
    receipt: reader.bytes(reader.u32()),
    body: reader.rest(),
  }
}
