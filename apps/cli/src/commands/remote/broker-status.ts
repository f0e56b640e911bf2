import { type Clock, networkReason } from '@sluice/foundation'
import type { BrokerFetch } from '../broker-fetch.js'

/** What a broker says of itself when it is asked directly. */
export interface BrokerStatus {
  readonly clusterId: string
  readonly version: string
  readonly database_failure: string | null
  readonly partitions: readonly PartitionStatus[]
}

/** A replica of a partition. */
export interface PartitionStatus {
  /** `orders.1` */
  readonly name: string
  /** Number of the broker that leads in this term; 0 when the replica knows of none. */
  readonly leader: number
  readonly term: number
  /** Offset of the first message that is kept. */
  readonly start: number
  /** Offset of the next message. */
  readonly end: number
}

/** How far the clock of another process is ahead of ours, as far as that can be told. Milliseconds; negative: behind. */
interface ClockOffset {
  readonly min: number
  readonly max: number
}

export interface BrokerAnswer {
  readonly status: BrokerStatus
  readonly clock: ClockOffset | undefined
}

const TIMEOUT_MS = 5000

/** What it takes to ask a broker. */
export interface AskParts {
  readonly clock: Clock
  readonly fetchBroker: BrokerFetch
}

/** Asks a broker for its status. @returns the reason when it does not answer */
export async function askBroker(
  address: string,
  { clock, fetchBroker }: AskParts,
): Promise<BrokerAnswer | string> {
  const sent = clock.now()
  try {
    const response = await fetchBroker(address, '/status', { signal: AbortSignal.timeout(TIMEOUT_MS) })
    const received = clock.now()
    const status = (await response.json()) as BrokerStatus & { readonly code?: unknown }
    if (status.code === 'CLUSTER_SECRET_REQUIRED')
      return 'it asks for the cluster secret: set SLUICE_CLUSTER_SECRET or SLUICE_CLUSTER_SECRET_FILE here'
    if (!response.ok || typeof status.clusterId !== 'string') return 'what answers there is no broker'
    return { status, clock: offsetOf(response.headers.get('date'), { sent, received }) }
  } catch (error) {
    return networkReason(error)
  }
}

/** The header has whole seconds: the clock of the sender was there, or up to a second further. */
function offsetOf(
  header: string | null,
  { sent, received }: { readonly sent: number; readonly received: number },
): ClockOffset | undefined {
  const theirs = Date.parse(header ?? '')
  return Number.isNaN(theirs) ? undefined : { min: theirs - received, max: theirs + 1000 - sent }
}
