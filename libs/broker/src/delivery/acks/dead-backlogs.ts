import type { DeadBacklog } from '@sluice/contracts'
import { type Clock, nextSharedTick } from '@sluice/foundation'
import type { MetadataState } from '@sluice/metadata'
import type { RpcConnection } from '@sluice/rpc'
import type { PartitionReplica } from '../../replica/partition-replica.js'

interface BacklogParts {
  readonly replicas: { all(): Iterable<PartitionReplica> }
  readonly metadata: { readonly state: Pick<MetadataState, 'consumer'> }
  readonly clock: Pick<Clock, 'monotonic'>
}

const DEAD_BACKLOGS_MAX = 10_000
/**
 * How long requests share the result of a scan. A read manager asks at most once a second, so each still gets a new scan
 * every time.
 */
const SHARED_MS = 500
/** The interval of scans while requests wait. */
const SCAN_MS = 1000
/**
 * How long waiting requests share the result of a scan. It is short, so that only the requests that wake together share
 * one: an older result would delay a backlog's discovery beyond `SCAN_MS`.
 */
const SHARED_BY_WAITING_MS = 50

/**
 * Finds the groups with messages to move to a dead-letter topic, or with parked jobs that their settings no longer keep
 * parked. The read managers share each scan of the replicas, so that its cost does not grow with their number. A stale
 * result is harmless, because the later lease request decides which messages are moved.
 */
export class DeadBacklogs {
  readonly #parts: BacklogParts
  #found: readonly DeadBacklog[] = []
  #scannedAt = -Infinity

  constructor(parts: BacklogParts) {
    this.#parts = parts
  }

  /** Resolves as soon as a scan finds a backlog, or with none at the first scan after `waitMs`. */
  async wait(waitMs: number, connection: Pick<RpcConnection, 'isClosed'>): Promise<readonly DeadBacklog[]> {
    const { clock } = this.#parts
    const deadline = clock.monotonic() + waitMs
    let found = this.find()
    while (found.length === 0 && clock.monotonic() < deadline) {
      await nextSharedTick(SCAN_MS)
      if (connection.isClosed) break
      found = this.find(SHARED_BY_WAITING_MS)
    }
    return found
  }

  find(ageMsMax = SHARED_MS): readonly DeadBacklog[] {
    const { clock } = this.#parts
    if (clock.monotonic() - this.#scannedAt >= ageMsMax) {
      this.#found = this.#scan()
      this.#scannedAt = clock.monotonic()
    }
    return this.#found
  }

  /** Counts the consumers' failed jobs whose dead letters are late. */
  countUnmoved(consumerIds: readonly number[]): number {
    const wanted = new Set(consumerIds)
    let count = 0
    for (const { isLeading, consumers } of this.#parts.replicas.all())
      for (const id of isLeading ? consumers.leasingIds() : [])
        if (wanted.has(id)) count += consumers.leases(id).unmovedCount
    return count
  }

  #scan(): readonly DeadBacklog[] {
    const { replicas, metadata } = this.#parts
    const found: DeadBacklog[] = []
    for (const replica of replicas.all()) {
      if (!replica.isLeading) continue
      const { consumers, info } = replica
      for (const consumerId of consumers.leasingIds()) {
        const terms = metadata.state.consumer(consumerId)?.leases
        if (terms === undefined) continue
        const leases = consumers.leases(consumerId)
        const isUnblocked = terms.parksDead !== true && leases.counts.parked > 0
        if (!isUnblocked && (leases.nextDead(terms.deliveriesMax) ?? leases.nextExpiredJobs()) === undefined)
          continue
        if (found.push({ groupId: info.groupId, consumerId }) === DEAD_BACKLOGS_MAX) return found
      }
    }
    return found
  }
}
