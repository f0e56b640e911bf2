import { BrokerError } from '@sluice/domain'
import type { Random } from '@sluice/foundation'
import { type RpcIdentity, RpcLink, type RpcLimits } from '@sluice/rpc'
import type { Logger } from 'pino'
import { addressText, type BrokerAddress } from './broker-address.js'

/** A pool of one connection per broker, shared by the whole process. */
export class BrokerLinks {
  /** By host and then by port, so that a request does not have to build a key. */
  readonly #links = new Map<string, Map<number, RpcLink>>()
  readonly #identity: RpcIdentity
  readonly #random: Random
  readonly #limits: Partial<RpcLimits> | undefined
  readonly #logger: Logger
  #closed = false

  constructor(parts: {
    readonly identity: RpcIdentity
    readonly random: Random
    readonly logger: Logger
    readonly limits?: Partial<RpcLimits>
  }) {
    this.#identity = parts.identity
    this.#random = parts.random
    this.#limits = parts.limits
    this.#logger = parts.logger
  }

  get closed(): boolean {
    return this.#closed
  }

  /**
   * Connects on first use.
   * @throws BrokerError SHUTTING_DOWN
   */
  to(address: BrokerAddress): RpcLink {
    if (this.#closed) throw new BrokerError('SHUTTING_DOWN', 'this process is stopping')
    return this.#find(address) ?? this.#open(address)
  }

  /** See `RpcLink.isSilent`. Opens no connection. */
  isSilent(address: BrokerAddress): boolean {
    return this.#find(address)?.isSilent === true
  }

  /** Returns true if a connection has been attempted, and is not established. Opens no connection. */
  isDown(address: BrokerAddress): boolean {
    return this.#find(address)?.connected === false
  }

  /** Closes all other connections, so that those to removed brokers do not accumulate. */
  async keepOnly(addresses: Iterable<BrokerAddress>): Promise<void> {
    const kept = new Set(Array.from(addresses, addressText))
    const closing: Promise<void>[] = []
    for (const [host, byPort] of this.#links) {
      for (const [port, link] of byPort) {
        if (kept.has(addressText({ host, port }))) continue
        byPort.delete(port)
        closing.push(link.close())
      }
      if (byPort.size === 0) this.#links.delete(host)
    }
    await Promise.all(closing)
  }

  async close(): Promise<void> {
    this.#closed = true
    await this.keepOnly([])
  }

  #find({ host, port }: BrokerAddress): RpcLink | undefined {
    return this.#links.get(host)?.get(port)
  }

  #open(address: BrokerAddress): RpcLink {
    const key = addressText(address)
    const link = new RpcLink({
      host: address.host,
      port: address.port,
      identity: this.#identity,
      random: this.#random,
      onUp: () => this.#logger.info({ broker: key }, 'connected to a broker'),
      onUnsupported: (err) =>
        this.#logger.error({ broker: key, err }, 'a broker runs an incompatible version'),
      onUntrusted: (err) =>
        this.#logger.error(
          { broker: key, err },
          'a broker and this process do not trust each other: check the cluster secret and certificates',
        ),
      onDown: (error) => this.#logger.debug({ broker: key, err: error }, 'connection to a broker is down'),
      ...(this.#limits === undefined ? {} : { limits: this.#limits }),
    })
    const byPort = this.#links.get(address.host) ?? new Map<number, RpcLink>()
    this.#links.set(address.host, byPort.set(address.port, link))
    return link
  }
}
