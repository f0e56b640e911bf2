import type { RecoveryView } from '@sluice/contracts'
import { challengerOf } from '@sluice/service'
import type { BrokerFetch } from '../commands/broker-fetch.js'

const TIMEOUT_MS = 10_000
/** Timeout for probing a broker that is expected to be down. */
const PROBE_TIMEOUT_MS = 1500

export class BrokerRejection extends Error {
  override readonly name = 'BrokerRefusal'
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

/** Sends recovery requests directly to individual brokers, because the cluster may have no quorum. */
export class BrokerClient {
  readonly #fetch: BrokerFetch

  constructor(fetchBroker: BrokerFetch) {
    this.#fetch = fetchBroker
  }

  /** @throws BrokerRejection, or Error if the broker does not respond */
  async view(address: string): Promise<RecoveryView> {
    return (await this.request(address, '/recovery')) as unknown as RecoveryView
  }

  /**
   * Sends a request to one broker, as a POST if there is a body, and returns the JSON response.
   * @throws BrokerRejection, or Error if the broker does not respond
   */
  async request(address: string, path: string, body?: unknown): Promise<Record<string, unknown>> {
    const response = await this.#fetch(address, path, {
      ...(body === undefined
        ? {}
        : {
            method: 'POST',
            headers: { 'content-type': 'application/json' },
            body: JSON.stringify(body),
          }),
      signal: AbortSignal.timeout(TIMEOUT_MS),
    })
    const reply = (await response.json()) as Record<string, unknown>
    if (response.ok) return reply
    const { code, message } = reply
    throw new BrokerRejection(
      typeof code === 'string' ? code : '',
      typeof message === 'string' ? message : `HTTP ${response.status}`,
    )
  }

  /**
   * Whether the broker with this cluster id and broker id responds at the address. Also true for any broker that
   * demands the cluster secret, unless it names another cluster, because its id cannot be checked.
   */
  async isResponding(
    address: string,
    broker: { readonly clusterId: string; readonly brokerId: number },
  ): Promise<boolean> {
    try {
      const response = await this.#fetch(address, '/status', {
        signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
      })
      const { clusterId, brokerId, code } = (await response.json()) as Record<string, unknown>
      if (code === 'CLUSTER_SECRET_REQUIRED')
        return (challengerOf(response) ?? broker.clusterId) === broker.clusterId
      return clusterId === broker.clusterId && brokerId === broker.brokerId
    } catch {
      return false
    }
  }
}
