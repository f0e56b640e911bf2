import type { Socket } from 'node:net'
import { type ClientFrame, decodeClientFrames, type RequestFrame, type ServerFrame } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { arrivalsSeen, messageOf, noteActivity, noteLimitReached } from '@sluice/foundation'
import type { BudgetHolder, ClientState, Confirmations, UnsentResponses } from '@sluice/service'
import type { WebSocket } from 'ws'
import type { Manager } from '../managers/manager.js'
import type { Reply } from '../managers/response.js'
import type { Undelivered } from '../forwarding/undelivered.js'
import { ClientSocket, CloseCode } from './client-socket.js'
import { FrameRequest, type FrameRequestParts, failureFrame, managersOf } from './frame-request.js'

export interface ConnectionParts extends FrameRequestParts {
  readonly undelivered: Pick<Undelivered, 'add'>
  readonly confirmations: Pick<Confirmations<Uint8Array>, 'writing'>
  readonly unsent: Pick<UnsentResponses, 'add'>
  readonly stopping: () => boolean
}

interface Client {
  readonly webSocket: WebSocket
  readonly socket: Socket
  readonly authorization: string | undefined
}

/** In flight per connection, without long polls. Further requests are rejected with OVERLOADED. */
export const REQUESTS_MAX = 1024
/** The number of consume responses whose messages a late cancellation can still requeue. */
const RECEIPTS_MAX = 64

/**
 * Serves the requests that one client pipelines over its WebSocket connection. Each is forwarded to a manager like an
 * HTTP request, and its response is sent as soon as it arrives, in any order.
 */
export class ClientConnection implements BudgetHolder {
  readonly #parts: ConnectionParts
  readonly #socket: ClientSocket
  readonly #transport: Socket
  readonly #authorization: string
  readonly #open = new Map<number, FrameRequest>()
  #pollCount = 0
  /** The ids of the consume requests that start once the client has read its earlier responses. */
  readonly #heldBack = new Set<number>()
  /** By request id, oldest first. */
  readonly #receipts = new Map<number, Uint8Array>()

  constructor(parts: ConnectionParts, { webSocket, socket, authorization = '' }: Client) {
    const { budget, unsent, clock } = parts
    this.#parts = parts
    this.#transport = socket
    this.#authorization = authorization
    this.#socket = new ClientSocket(webSocket, socket, {
      budget,
      unsent,
      clock,
      onUnsent: (id, receipt) => this.#requeue(id, receipt),
      onRoom: () => this.#startHeldBack(),
    })
    webSocket.on('message', (message: Buffer, isBinary) => this.#received(message, isBinary))
    webSocket.once('close', () => {
      for (const request of this.#open.values()) request.cancel()
    })
  }

  get state(): ClientState {
    const { state } = this.#socket
    return state === 'idle' && this.#open.size > 0 ? 'waiting' : state
  }

  get transferredBytes(): number {
    return this.#socket.transferredBytes
  }

  get servedMark(): number {
    return this.#socket.servedMark
  }

  evict(reason: string): void {
    this.#socket.evict(reason)
  }

  ping(): void {
    this.#socket.ping()
  }

  close(): void {
    this.#socket.close(CloseCode.STOPPING, 'the load balancer is stopping')
  }

  #received(message: Buffer, isBinary: boolean): void {
    if (!this.#socket.isOpen) return
    noteActivity('requests of the client library')
    let frames: readonly ClientFrame[]
    try {
      if (!isBinary) throw new Error('this connection takes only binary messages')
      frames = decodeClientFrames(message, REQUESTS_MAX)
    } catch (error) {
      this.#socket.close(CloseCode.MALFORMED, messageOf(error))
      return
    }
    // The requests of one message go to the same manager, so that an ack and the next lease share a log entry.
    const chosen: Partial<Record<'write' | 'read', Manager | undefined>> = {}
    for (const frame of frames) {
      if (frame.kind === 'cancel') this.#cancel(frame.id)
      else if (this.#open.has(frame.id)) {
        this.#socket.close(CloseCode.MALFORMED, `a request with the id ${frame.id} is already in flight`)
        return
      } else {
        const kind = managersOf(frame)
        this.#forward(frame, (chosen[kind] ??= this.#parts.managers[kind].next([])))
      }
    }
  }

  #forward(frame: RequestFrame, manager: Manager | undefined): void {
    const { id } = frame
    this.#receipts.delete(id)
    const request = new FrameRequest(this.#parts, frame, (response, reply) => this.#respond(response, reply))
    if (this.#parts.stopping()) this.#socket.send({ kind: 'use-http', id, isInDoubt: false })
    else if (!request.waits && this.#open.size - this.#pollCount >= REQUESTS_MAX)
      this.#socket.send(failureFrame(frame, tooManyRequests()))
    else {
      this.#open.set(id, request)
      if (request.waits) this.#pollCount++
      request.open({ authorization: this.#authorization, manager, socket: this.#transport })
      if (managersOf(frame) === 'write') request.start()
      // Do not fetch messages for a client that has disconnected: it may already have retried on another connection.
      // Acks wait too, so that they stay together with the consume request.
      else
        void arrivalsSeen().then(() => {
          if (!this.#socket.isOpen) return
          if (!this.#socket.isBacklogged || frame.path !== '/consumer/consume') request.start()
          else if (this.#open.get(id) === request) this.#heldBack.add(id)
        })
    }
  }

  #startHeldBack(): void {
    if (!this.#socket.isOpen) return
    for (const id of this.#heldBack) {
      this.#heldBack.delete(id)
      this.#open.get(id)?.start()
    }
  }

  #respond(response: ServerFrame, reply: Reply | undefined): void {
    this.#remove(response.id)
    if (reply?.receipt === undefined || reply.receipt.length === 0) {
      this.#socket.send(response)
      return
    }
    // The receipt is a view of the whole response, which it must not keep in memory.
    const receipt = new Uint8Array(reply.receipt)
    this.#socket.send(
      response,
      reply.isPending && this.#parts.confirmations.writing(receipt, this.#transport),
      receipt,
    )
    if (!this.#socket.isOpen) this.#parts.undelivered.add(receipt)
    else this.#receipts.set(response.id, receipt)
    if (this.#receipts.size > RECEIPTS_MAX) this.#receipts.delete(this.#receipts.keys().next().value!)
  }

  /** Cancels a request. If its response has crossed the cancellation, the client ignores it, so it is requeued. */
  #cancel(id: number): void {
    this.#open.get(id)?.cancel()
    this.#remove(id)
    this.#socket.drop(id)
    this.#requeue(id)
  }

  #remove(id: number): void {
    if (this.#open.get(id)?.waits === true) this.#pollCount--
    this.#open.delete(id)
    if (this.#heldBack.size > 0) this.#heldBack.delete(id)
  }

  #requeue(id: number, receipt = this.#receipts.get(id)): void {
    this.#receipts.delete(id)
    if (receipt !== undefined) this.#parts.undelivered.add(receipt)
  }
}

function tooManyRequests(): BrokerError {
  noteLimitReached({
    name: 'requests_per_connection',
    max: REQUESTS_MAX,
    remedy: 'Further requests on that connection fail with OVERLOADED. Let the client send fewer at once.',
  })
  const message = `${REQUESTS_MAX} requests are already in flight on this connection; retry later`
  return new BrokerError('OVERLOADED', message, { component: 'load-balancer' })
}
