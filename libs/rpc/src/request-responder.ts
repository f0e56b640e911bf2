import { type ByteParts, messageOf, RequestTable, sizeOfParts } from '@sluice/foundation'
import type { Connection } from './connection.js'
import { type Frame, FrameKind, payloadBytesMax } from './frame.js'
import type { RpcLimits } from './limits.js'
import { type RpcCaller, type RpcConnection, WaitingCaller } from './rpc-caller.js'
import { RpcError } from './rpc-error.js'

const encoder = new TextEncoder()

interface ResponderParts {
  readonly handle: (request: Frame, caller: RpcCaller) => ByteParts | Promise<ByteParts>
  readonly state: RpcConnection
  readonly abandonedError: Error
  readonly encodeError: (error: unknown) => Readonly<Record<string, unknown>>
  readonly limits: RpcLimits
}

/** Handles the requests of one connection concurrently, up to the in-flight limit. */
export class RequestResponder {
  readonly #parts: ResponderParts
  readonly #callers = new RequestTable<WaitingCaller>()
  #inFlight = 0

  constructor(parts: ResponderParts) {
    this.#parts = parts
  }

  /** Never throws: a handler's exception is sent back as an error frame. */
  respond(connection: Connection, request: Frame): void {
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
  }

  abandonAll(): void {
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
    if (sizeBytes <= payloadMax) this.#send(connection, request, FrameKind.RESPONSE, payload)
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
      this.#send(connection, request, FrameKind.ERROR, payload)
    else
      this.#reject(connection, request, {
        code: 'INTERNAL',
        message: 'the error response exceeds the frame size limit',
      })
  }

  #reject(connection: Connection, request: Frame, json: Readonly<Record<string, unknown>>): void {
    this.#send(connection, request, FrameKind.ERROR, encoder.encode(JSON.stringify(json)))
  }

  #send(connection: Connection, request: Frame, kind: FrameKind, payload: ByteParts): void {
    const sent = connection.send({ kind, method: request.method, id: request.id, payload })
    // The caller is not reading. Close the connection, so that it does not wait for the dropped response.
    if (!sent) connection.close(new Error('the write buffer is full: the peer is not reading its responses'))
  }
}
