import type { Server } from 'node:http'
import {
  decodeRelayedCall,
  encodeJson,
  encodeRelayedAnswer,
  type RelayedAnswer,
  type RelayedCall,
} from '@sluice/contracts'
import { type RpcConnection, type RpcCredentials, type RpcPeer, RpcServer } from '@sluice/rpc'
import { arrivalsSeen, endedWithin, messageOf, TurnoverMap } from '@sluice/foundation'
import { FRAME_LIMITS } from './frame-limits.js'
import { RelayMethod } from './relay-method.js'

/** The client that waits for the answer of a relayed call, and may leave meanwhile. */
export interface RelayedCaller {
  readonly gone: boolean
  /** Calls `listener` once when the client leaves. */
  onGone(listener: () => void): void
}

/** Answers every call, failures included: what it throws is a bug. */
export type RelayHandler = (call: RelayedCall, caller: RelayedCaller) => Promise<RelayedAnswer>

export interface RelayServerOptions {
  /** How this manager calls itself. */
  readonly nodeId: string
  /** By which load balancers know this manager, and it them. */
  readonly credentials?: RpcCredentials | undefined
  readonly handle: RelayHandler
  /** A client did not get the answer that had this receipt. */
  readonly undelivered: (receipt: Uint8Array) => void
  /** A load balancer gives so many managers the same calls in turn, this one included. */
  readonly onManagerCount?: (count: number) => void
  /** A connection that ended badly. */
  readonly onError?: (error: Error, peer: RpcPeer) => void
  /** A caller did not prove that it knows the cluster secret, and was refused. */
  readonly onUntrusted?: (peer: RpcPeer) => void
}

/** How long a stop waits for the calls that are open. */
const CLOSE_MS = 5000
const NO_RECEIPT = new Uint8Array(0)
const STOPPING: RelayedAnswer = {
  status: 503,
  isProblem: false,
  headers: [],
  receipt: NO_RECEIPT,
  body: encodeJson({
    status: 'failure',
    code: 'SHUTTING_DOWN',
    message: 'this process is stopping',
    retriable: true,
    outcome: 'no',
  }),
}

/**
 * Takes clients' calls from load balancers, many over one connection. A load balancer whose connection ends has
 * lost its clients' answers: their calls end as if each client had left.
 */
export class RelayServer {
  readonly #options: RelayServerOptions
  readonly #rpc: RpcServer
  /** The clients that wait, by the number of their call's try: load balancers count each by itself. */
  readonly #callers = new Map<RpcConnection, TurnoverMap<number, OpenCaller>>()
  readonly #answering = new TurnoverMap<number, Promise<unknown>>()
  #lastAnswer = 0
  #isClosing = false

  constructor(options: RelayServerOptions) {
    this.#options = options
    this.#rpc = new RpcServer({
      identity: () => ({
        clusterId: '',
        nodeId: options.nodeId,
        role: 'manager',
        credentials: options.credentials,
      }),
      handlers: {
        request: (method, payload, _peer, connection) => this.#request(method, payload, connection),
        message: (method, payload, _peer, connection) => {
          if (method === RelayMethod.CALLER_LEFT)
            this.#callers.get(connection)?.get(tryNumberOf(payload))?.leave()
          if (method === RelayMethod.MANAGER_COUNT) options.onManagerCount?.(countOf(payload))
        },
      },
      encodeError: (error) => ({ code: 'INTERNAL', message: messageOf(error) }),
      limits: FRAME_LIMITS,
      ...(options.onError === undefined ? {} : { onError: options.onError }),
      ...(options.onUntrusted === undefined ? {} : { onUntrusted: options.onUntrusted }),
    })
  }

  attach(server: Server): void {
    this.#rpc.attach(server)
  }

  /** Answers what it has begun and refuses what comes now, which another manager may take; then ends every connection. */
  async close(): Promise<void> {
    this.#isClosing = true
    await endedWithin(this.#answering.values(), CLOSE_MS)
    // The last answers are on their way to the network.
    await arrivalsSeen()
    await this.#rpc.close()
  }

  #request(method: number, payload: Uint8Array, connection: RpcConnection): Uint8Array | Promise<Uint8Array> {
    if (method === RelayMethod.CALL) {
      if (this.#isClosing) return encodeRelayedAnswer(STOPPING)
      const answer = this.#answer(decodeRelayedCall(payload), connection)
      const number = ++this.#lastAnswer
      this.#answering.set(number, answer)
      const forget = (): void => void this.#answering.delete(number)
      answer.then(forget, forget)
      return answer
    }
    if (method !== RelayMethod.UNDELIVERED) throw new Error(`this version has no relayed request ${method}`)
    this.#options.undelivered(payload)
    return NO_RECEIPT
  }

  async #answer(call: RelayedCall, connection: RpcConnection): Promise<Uint8Array> {
    const callers = this.#callersOf(connection)
    const caller = new OpenCaller(connection.isClosed)
    callers.set(call.tryNumber, caller)
    try {
      const answer = await this.#options.handle(call, caller)
      if (!caller.gone || answer.receipt.length === 0) return encodeRelayedAnswer(answer)
      this.#options.undelivered(answer.receipt)
      return encodeRelayedAnswer({ ...answer, receipt: NO_RECEIPT })
    } finally {
      callers.delete(call.tryNumber)
    }
  }

  #callersOf(connection: RpcConnection): TurnoverMap<number, OpenCaller> {
    const known = this.#callers.get(connection)
    if (known !== undefined) return known
    const callers = new TurnoverMap<number, OpenCaller>()
    this.#callers.set(connection, callers)
    connection.onClose(() => {
      this.#callers.delete(connection)
      for (const caller of callers.values()) caller.leave()
    })
    return callers
  }
}

class OpenCaller implements RelayedCaller {
  readonly #listeners: (() => void)[] = []
  #gone: boolean

  constructor(gone: boolean) {
    this.#gone = gone
  }

  get gone(): boolean {
    return this.#gone
  }

  onGone(listener: () => void): void {
    if (this.#gone) listener()
    else this.#listeners.push(listener)
  }

  leave(): void {
    if (this.#gone) return
    this.#gone = true
    for (const listener of this.#listeners) listener()
  }
}

function countOf(payload: Uint8Array): number {
  return new DataView(payload.buffer, payload.byteOffset, payload.byteLength).getUint32(0, true)
}

function tryNumberOf(payload: Uint8Array): number {
  return new DataView(payload.buffer, payload.byteOffset, payload.byteLength).getFloat64(0, true)
}
