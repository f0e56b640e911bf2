import type { ClusterClient } from '@sluice/broker-client'
import { type ComparedClock, RPC } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import { compareClocks } from '@sluice/service'

const TIMEOUT_MS = 1500

/** Compares every broker's clock with that of this process. The result is `null` for a broker that does not respond. */
export async function brokerClocks(
  metadata: Pick<ClusterClient['metadata'], 'state' | 'callBroker'>,
  clock: Clock,
): Promise<Readonly<Record<string, ComparedClock | null>>> {
  const ask = async (id: number): Promise<ComparedClock | null> => {
    try {
      return await compareClocks(clock, () => metadata.callBroker(id, RPC.CLOCK, undefined, TIMEOUT_MS))
    } catch {
      // The broker is down.
      return null
    }
  }
  const brokers = metadata.state.brokers()
  const clocks = await Promise.all(brokers.map(({ id }) => ask(id)))
  return Object.fromEntries(brokers.map(({ id }, i) => [id, clocks[i]!]))
}
