import type { Socket } from 'node:net'
import { abortable, type Clock, toError } from '@sluice/foundation'
import type { ClusterKey } from './cluster-key.js'
import { Connection, type ConnectionEvents } from './connection.js'
import { withDeadline } from './deadline.js'
import { endHandshake, handshakeTimeout } from './dial.js'
import { HandshakeChannel } from './handshake-channel.js'
import { introduceAcceptor } from './handshake.js'
import type { PeerHello } from './hello.js'
import type { Rejection } from './rejection.js'
import { RefusedError } from './transport-error.js'
import type { TransportLimits, TransportTimings } from './transport-options.js'

interface ReceptionParts {
  readonly identity: PeerHello
  /** `undefined` if no secret is configured. */
  readonly keyOf: ((clusterId: Uint8Array) => Promise<ClusterKey>) | undefined
  /** False with TLS, which already encrypts the connection. */
  readonly encrypts: boolean
  readonly limits: TransportLimits
  readonly timings: TransportTimings
  readonly clock: Clock
  readonly admit: (peer: PeerHello, socket: Socket) => Promise<Rejection | undefined>
  readonly eventsOf: (connection: Connection) => ConnectionEvents
  /** Called when an incoming handshake fails. `peer` is set if the connecting side had been authenticated. */
  readonly onFailed: (error: Error, caller: { readonly socket: Socket; readonly peer?: PeerHello }) => void
}

/** Runs the handshake on incoming connections, and limits the number of concurrent handshakes. */
export class Reception {
  readonly #parts: ReceptionParts
  /** The handshakes in progress, oldest first. */
  readonly #waiting = new Set<AbortController>()

  constructor(parts: ReceptionParts) {
    this.#parts = parts
  }

  take(socket: Socket): void {
    // A legitimate handshake takes milliseconds, so the oldest one is the least likely to be legitimate.
    const [oldest] = this.#waiting
    if (oldest !== undefined && this.#waiting.size >= this.#parts.limits.handshakesMax) {
      this.#waiting.delete(oldest)
      rejectAll([oldest], 'TOO_MANY_CONNECTIONS', 'too many handshakes are in progress')
    }
    void this.#introduce(socket)
  }

  close(): void {
    rejectAll([...this.#waiting], 'CLOSING', 'this node is shutting down')
  }

  async #introduce(socket: Socket): Promise<void> {
    const controller = new AbortController()
    this.#waiting.add(controller)
    let peer: PeerHello | undefined
    try {
      await withDeadline(
        {
          timeoutMs: this.#parts.timings.handshakeTimeoutMs,
          late: handshakeTimeout,
          signal: controller.signal,
        },
        (signal) =>
          this.#handshake(socket, signal, (hello) => {
            peer = hello
            return this.#parts.admit(hello, socket)
          }),
      )
    } catch (error) {
      this.#parts.onFailed(toError(error), { socket, ...(peer === undefined ? {} : { peer }) })
    } finally {
      this.#waiting.delete(controller)
    }
  }

  async #handshake(
    socket: Socket,
    signal: AbortSignal,
    admit: (peer: PeerHello) => Promise<Rejection | undefined>,
  ): Promise<void> {
    const { identity, keyOf, encrypts, timings } = this.#parts
    const channel = new HandshakeChannel(socket, signal)
    try {
      const { peer, keys } = await introduceAcceptor({ channel, identity, keyOf, encrypts }, (hello) =>
        abortable(admit(hello), signal),
      )
      const head = channel.detach()
      await this.#ready(new Connection({ ...this.#parts, socket, head, keys, peer }), signal)
    } catch (error) {
      endHandshake(channel, error, timings.closeGraceMs)
      throw error
    }
  }

  async #ready(connection: Connection, signal: AbortSignal): Promise<void> {
    const ready = Promise.withResolvers<undefined>()
    const events = this.#parts.eventsOf(connection)
    connection.startUnready({
      onReady: () => {
        events.onReady()
        ready.resolve(undefined)
      },
      onMessage: (frame) => events.onMessage(frame),
      onRequest: (payload) => events.onRequest(payload),
      onClose: (error) => {
        ready.reject(error)
        events.onClose(error)
      },
    })
    try {
      await abortable(ready.promise, signal)
    } catch (error) {
      if (error instanceof RefusedError && error.by === 'self') connection.reject(error.refusal)
      throw error
    }
  }
}

function rejectAll(
  waiting: readonly AbortController[],
  code: 'TOO_MANY_CONNECTIONS' | 'CLOSING',
  message: string,
): void {
  for (const controller of waiting) controller.abort(new RefusedError({ code, message }, 'self'))
}
