import type { ClusterClient } from '@sluice/broker-client'
import { type ComparedClock, decodeJson, parseClockReport, RpcMethod } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'
import { compareClocks } from '@sluice/service'

const TIMEOUT_MS = 1500

/** The clocks of all brokers beside that of this process, by broker; `null` for one that does not answer. */
export async function brokerClocks(
  metadata: Pick<ClusterClient['metadata'], 'state' | 'callBroker'>,
  clock: Clock,
): Promise<Readonly<Record<string, ComparedClock | null>>> {
  const ask = async (id: number): Promise<ComparedClock | null> => {
    try {
      return await compareClocks(clock, async () =>
        parseClockReport(
          decodeJson(await metadata.callBroker(id, RpcMethod.CLOCK, new Uint8Array(0), TIMEOUT_MS)),
        ),
      )
    } catch {
      // Dead, or of a version that does not know the call.
      return null
    }
  }
  const brokers = metadata.state.brokers()
  const clocks = await Promise.all(brokers.map(({ id }) => ask(id)))
  return Object.fromEntries(brokers.map(({ id }, i) => [id, clocks[i]!]))
}
