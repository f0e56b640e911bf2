import { type Clock, systemClock } from '@sluice/foundation'
import type { NodeId } from '../core/types.js'
import { ClusterKey } from './cluster-key.js'
import type { Connection, RequestOptions } from './connection.js'
import { dial } from './dial.js'
import { CLUSTER_ID_BYTES, type PeerHello, UUID_BYTES } from './hello.js'
import { type AddressFamily, type LookupFunction, NameCache, systemLookup } from './name-cache.js'
import { OpenSockets } from './open-sockets.js'
import { checkTls, type TransportTls } from './tls.js'
import { TransportError } from './transport-error.js'
import {
  checkAddress,
  checkIdentity,
  checkSecret,
  DEFAULT_TRANSPORT_LIMITS,
  DEFAULT_TRANSPORT_TIMINGS,
  type PeerAddress,
  type TransportTimings,
} from './transport-options.js'

export interface UtilityOptions {
  readonly address: PeerAddress
  /** The 16-byte cluster id. If it is omitted, a node of any cluster is accepted. */
  readonly clusterId?: Uint8Array
  readonly secret?: string | Uint8Array
  readonly tls?: TransportTls
  /** The administrator's name, for the node's log. */
  readonly name?: string
  readonly addressFamily?: AddressFamily
  readonly lookup?: LookupFunction
  readonly clock?: Clock
  readonly timings?: Partial<TransportTimings>
  readonly signal?: AbortSignal
}

/** An administrator's connection to one node. It can only send requests. */
export class UtilityConnection {
  readonly #connection: Connection
  readonly #sockets: OpenSockets
  readonly #timings: TransportTimings

  private constructor(connection: Connection, sockets: OpenSockets, timings: TransportTimings) {
    this.#connection = connection
    this.#sockets = sockets
    this.#timings = timings
  }

  /**
   * Opens an administrator's connection to a node, without retries.
   * @throws TransportError, RefusedError, or the signal's reason
   */
  static async open(options: UtilityOptions): Promise<UtilityConnection> {
    const { address, secret } = options
    const identity = adminIdentity(options)
    checkAddress(address)
    checkIdentity(identity)
    checkSecret(secret)
    checkTls(options.tls)
    const timings = { ...DEFAULT_TRANSPORT_TIMINGS, ...options.timings }
    const clock = options.clock ?? systemClock
    const sockets = new OpenSockets()
    const connection = await dial(
      { address, id: 0, attempt: 0 },
      {
        identity,
        keyOf: secret === undefined ? undefined : (clusterId) => ClusterKey.derive(secret, clusterId),
        names: new NameCache({
          lookup: options.lookup ?? systemLookup,
          family: options.addressFamily ?? 'any',
          cacheTimeMs: timings.dnsCacheTimeMs,
          failCacheTimeMs: timings.dnsFailCacheTimeMs,
          clock,
        }),
        tls: options.tls,
        timings,
        limits: DEFAULT_TRANSPORT_LIMITS,
        clock,
        onSocket: sockets.add,
        admit: () => Promise.resolve(undefined),
        eventsOf: () => ({
          onReady: () => undefined,
          onMessage: () => undefined,
          onRequest: () =>
            Promise.reject(
              new TransportError(
                'REFUSED',
                'an admin client only sends requests, and does not serve requests from the node',
              ),
            ),
          onClose: () => undefined,
        }),
      },
      options.signal ?? new AbortController().signal,
    )
    return new UtilityConnection(connection, sockets, timings)
  }

  /** The identity of the connected node. */
  get peer(): PeerHello {
    return this.#connection.peer
  }

  /**
   * Sends a request to the node, and returns the response.
   * @throws TransportError, RemoteError if the node's handler threw, or the signal's reason
   */
  request(payload: Uint8Array, options: RequestOptions): Promise<Uint8Array> {
    return this.#connection.request(payload, options)
  }

  /** Closes the connection and its timers. Idempotent. */
  async close(): Promise<void> {
    this.#connection.end(new TransportError('CLOSED', 'this side closed the connection'))
    await this.#sockets.closed(this.#timings.closeGraceMs)
  }
}

function adminIdentity({ clusterId, name }: UtilityOptions): PeerHello {
  return {
    id: 0 as NodeId,
    role: 'admin',
    clusterId: clusterId ?? new Uint8Array(CLUSTER_ID_BYTES),
    uuid: new Uint8Array(UUID_BYTES),
    bootEpoch: 0,
    address: name ?? 'admin',
  }
}
