import { type ByteParts, messageOf, RequestTable, sizeOfParts } from '@sluice/foundation'
import type { Connection } from './connection.js'
import { type Frame, FrameKind, payloadBytesMax } from './frame.js'
import type { RpcLimits } from './limits.js'
import { ResponseBacklog } from './response-backlog.js'
import { type ConnectionState, type RpcCaller, WaitingCaller } from './rpc-caller.js'
import { RpcError } from './rpc-error.js'

const encoder = new TextEncoder()

/** The limit on unsent responses, in write buffers. Callers that reserve their responses' bytes stay far below it. */
export const UNSENT_BUFFERS_MAX = 4

interface ResponderParts {
  readonly handle: (request: Frame, caller: RpcCaller) => ByteParts | Promise<ByteParts>
  readonly state: ConnectionState
  readonly abandonedError: Error
  readonly encodeError: (error: unknown) => Readonly<Record<string, unknown>>
  readonly limits: RpcLimits
}

/**
 * Handles the requests of one connection concurrently, up to the in-flight limit. A response that finds the write buffer
 * full waits, until it is sent or its caller abandons it.
 */
export class RequestResponder {
  readonly #parts: ResponderParts
  readonly #callers = new RequestTable<WaitingCaller>()
  #backlog: ResponseBacklog | undefined
  #inFlight = 0

  constructor(parts: ResponderParts) {
    this.#parts = parts
  }

  /** Never throws: a handler's exception is sent back as an error frame. */
  respond(connection: Connection, request: Frame): void {
    this.#backlog ??= this.#parts.state.responses = new ResponseBacklog(connection)
    if (this.#inFlight >= this.#parts.limits.inFlightMax) {
      const message = `too many requests are in flight on this connection (${this.#inFlight})`
      this.#reject(connection, request, { code: 'OVERLOADED', message, retriable: true, outcome: 'no' })
      return
    }
    try {
      const caller = new WaitingCaller(this.#parts.state)
      const response = this.#parts.handle(request, caller)
      if ('length' in response) this.#respond(connection, request, response)
      else void this.#await(connection, request, caller, response)
    } catch (error) {
      this.#fail(connection, request, error)
    }
  }

  /** Ignores a request that has already ended. */
  abandon(id: number): void {
    this.#callers.get(id)?.abandon(this.#parts.abandonedError)
    this.#backlog?.remove(id)
  }

  abandonAll(): void {
    this.#backlog?.clear()
    for (const caller of this.#callers.values()) caller.abandon(this.#parts.abandonedError)
  }

  async #await(
    connection: Connection,
    request: Frame,
    caller: WaitingCaller,
    response: Promise<ByteParts>,
  ): Promise<void> {
    this.#inFlight++
    this.#callers.add(request.id, caller)
    try {
      this.#respond(connection, request, await response)
    } catch (error) {
      this.#fail(connection, request, error)
    } finally {
      this.#inFlight--
      this.#callers.delete(request.id)
    }
  }

  #respond(connection: Connection, request: Frame, payload: ByteParts): void {
    const payloadMax = payloadBytesMax(this.#parts.limits.frameBytesMax)
    const sizeBytes = sizeOfParts(payload)
    if (sizeBytes <= payloadMax) this.#send(connection, request, FrameKind.RESPONSE, payload, sizeBytes)
    // An oversized frame would close the connection, and fail all other requests on it.
    else
      this.#fail(
        connection,
        request,
        new RpcError(
          'PROTOCOL',
          `a response of ${sizeBytes} bytes exceeds the limit of ${payloadMax} bytes`,
          {
            outcome: 'unknown',
          },
        ),
      )
  }

  #fail(connection: Connection, request: Frame, error: unknown): void {
    let payload: Uint8Array
    try {
      payload = encoder.encode(JSON.stringify(this.#parts.encodeError(error)))
    } catch {
      this.#reject(connection, request, { code: 'INTERNAL', message: messageOf(error) })
      return
    }
    if (payload.length <= payloadBytesMax(this.#parts.limits.frameBytesMax))
      this.#send(connection, request, FrameKind.ERROR, payload, payload.length)
    else
      this.#reject(connection, request, {
        code: 'INTERNAL',
        message: 'the error response exceeds the frame size limit',
      })
  }

  #reject(connection: Connection, request: Frame, json: Readonly<Record<string, unknown>>): void {
    const payload = encoder.encode(JSON.stringify(json))
    this.#send(connection, request, FrameKind.ERROR, payload, payload.length)
  }

  #send(
    connection: Connection,
    request: Frame,
    kind: FrameKind,
    payload: ByteParts,
    sizeBytes: number,
  ): void {
    const backlog = this.#backlog!
    const frame = { kind, method: request.method, id: request.id, payload }
    if (backlog.trySend(frame, sizeBytes) || this.#parts.state.isClosed) return
    const { writeBufferBytesMax, inFlightMax } = this.#parts.limits
    const { unsentBytes } = backlog
    // A caller stops at `inFlightMax` requests, and abandons those that time out.
    if (backlog.count >= 2 * inFlightMax)
      connection.close(new Error('the peer sends requests without reading its responses'))
    else if (kind === FrameKind.ERROR || unsentBytes + sizeBytes <= UNSENT_BUFFERS_MAX * writeBufferBytesMax)
      backlog.add(frame)
    else {
      const message = `the response was dropped, because ${unsentBytes} bytes are waiting to be sent on this connection`
      this.#reject(connection, request, { code: 'OVERLOADED', message, retriable: true, outcome: 'unknown' })
    }
  }
}
