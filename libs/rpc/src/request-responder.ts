import { type ByteParts, messageOf, sizeOfParts } from '@sluice/foundation'
import type { Connection } from './connection.js'
import { type Frame, FrameKind, payloadBytesMax } from './frame.js'
import type { RpcLimits } from './limits.js'
import { RpcError } from './rpc-error.js'

const encoder = new TextEncoder()

/** Handles the requests of one connection concurrently, up to the in-flight limit. */
export class RequestResponder {
  readonly #handle: (request: Frame) => ByteParts | Promise<ByteParts>
  readonly #encodeError: (error: unknown) => Readonly<Record<string, unknown>>
  readonly #limits: RpcLimits
  #inFlight = 0

  constructor(parts: {
    readonly handle: (request: Frame) => ByteParts | Promise<ByteParts>
    readonly encodeError: (error: unknown) => Readonly<Record<string, unknown>>
    readonly limits: RpcLimits
  }) {
    this.#handle = parts.handle
    this.#encodeError = parts.encodeError
    this.#limits = parts.limits
  }

  /** Never throws: a handler's exception is sent back as an error frame. */
  respond(connection: Connection, request: Frame): void {
    if (this.#inFlight >= this.#limits.inFlightMax) {
      const message = `too many requests are in flight on this connection (${this.#inFlight})`
      this.#reject(connection, request, { code: 'OVERLOADED', message, retriable: true, outcome: 'no' })
      return
    }
    try {
      const response = this.#handle(request)
      if ('length' in response) this.#respond(connection, request, response)
      else void this.#await(connection, request, response)
    } catch (error) {
      this.#fail(connection, request, error)
    }
  }

  async #await(connection: Connection, request: Frame, response: Promise<ByteParts>): Promise<void> {
    this.#inFlight++
    try {
      this.#respond(connection, request, await response)
    } catch (error) {
      this.#fail(connection, request, error)
    } finally {
      this.#inFlight--
    }
  }

  #respond(connection: Connection, request: Frame, payload: ByteParts): void {
    const payloadMax = payloadBytesMax(this.#limits.frameBytesMax)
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
      payload = encoder.encode(JSON.stringify(this.#encodeError(error)))
    } catch {
      this.#reject(connection, request, { code: 'INTERNAL', message: messageOf(error) })
      return
    }
    if (payload.length <= payloadBytesMax(this.#limits.frameBytesMax))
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
