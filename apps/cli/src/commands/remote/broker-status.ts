import { type Clock, networkReason } from '@sluice/foundation'
import type { BrokerFetch } from '../broker-fetch.js'

/** The body of a broker's `GET /status` response. */
export interface BrokerStatus {
  readonly clusterId: string
  /** Null until the broker has joined a cluster. */
  readonly brokerId: number | null
  readonly version: string
  readonly database_failure: string | null
  readonly partitions: readonly PartitionStatus[]
  /** Absent until the broker has opened its Raft groups. */
  readonly elections?: { readonly groups: readonly ElectionStatus[] }
}

/** The first of `count` Raft groups that have no leader for the same reason. */
export interface ElectionStatus {
  readonly name: string
  readonly count: number
  readonly leaderless_ms: number
  readonly role: string
  readonly term: number
  readonly reason: string
  readonly remedy: string
}

export interface PartitionStatus {
  /** Name of the partition, such as `orders.1`. */
  readonly name: string
  /** 0 if the replica knows no leader. */
  readonly leader: number
  readonly term: number
  /** Offset of the oldest retained message. */
  readonly start: number
  readonly end: number
}

/** Bounds on how far another process's clock is ahead of ours, in milliseconds. Negative if it is behind. */
interface ClockOffset {
  readonly min: number
  readonly max: number
}

export interface BrokerResponse {
  readonly status: BrokerStatus
  readonly clock: ClockOffset | undefined
}

const TIMEOUT_MS = 5000

export interface AskParts {
  readonly clock: Clock
  readonly fetchBroker: BrokerFetch
}

/** Returns the reason as a string if the request fails. */
export async function askBroker(
  address: string,
  { clock, fetchBroker }: AskParts,
): Promise<BrokerResponse | string> {
  const sent = clock.now()
  try {
    const response = await fetchBroker(address, '/status', { signal: AbortSignal.timeout(TIMEOUT_MS) })
    const received = clock.now()
    const status = (await response.json()) as BrokerStatus & { readonly code?: unknown }
    if (status.code === 'CLUSTER_SECRET_REQUIRED')
      return 'the broker requires the cluster secret: pass the --data-dir of its cluster, or set SLUICE_CLUSTER_SECRET or SLUICE_CLUSTER_SECRET_FILE for this command'
    if (!response.ok || typeof status.clusterId !== 'string')
      return 'the server at this address is not a Sluice broker'
    return { status, clock: offsetOf(response.headers.get('date'), { sent, received }) }
  } catch (error) {
    return networkReason(error)
  }
}

/**
 * Derives how far a server's clock is ahead of ours from the `Date` header of its response. The header is rounded down
 * to seconds, which adds a second of uncertainty.
 */
function offsetOf(
  header: string | null,
  { sent, received }: { readonly sent: number; readonly received: number },
): ClockOffset | undefined {
  const theirs = Date.parse(header ?? '')
  return Number.isNaN(theirs) ? undefined : { min: theirs - received, max: theirs + 1000 - sent }
}
