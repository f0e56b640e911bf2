import { delay } from '@sluice/foundation'
import type { BrokerAddress } from './broker-address.js'
import type { NodeCalls } from './node-calls.js'

const RETRY_MS = 500

/**
 * Returns whether the cluster was created by a version before 0.3.0, which had no credentials. Retries until a broker
 * responds.
 * @throws the abort reason of `signal`
 */
export async function predatesCredentials(
  brokers: readonly BrokerAddress[],
  connect: (address: BrokerAddress) => NodeCalls,
  signal: AbortSignal,
): Promise<boolean> {
  for (;;) {
    signal.throwIfAborted()
    const responses = await Promise.all(
      brokers.map(async (address) => {
        const node = connect(address)
        try {
          return [await node.info()]
        } catch {
          return []
        } finally {
          await node.close()
        }
      }),
    )
    const found = responses.flat()
    // One old broker is enough, because brokers that were added later are newer than their cluster.
    if (found.length > 0) return found.some(({ since }) => since === '')
    await delay(RETRY_MS, signal)
  }
}
