import type { SnapshotSource } from '@sluice/raft'
import type { Logger } from 'pino'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { PartitionCatchUp } from './partition-catch-up.js'

export interface SnapshotArrivalsParts {
  readonly brokerId: number
  readonly replica: (groupId: number) => PartitionReplica | undefined
  readonly catchUp: PartitionCatchUp
  /** The Raft group closes the snapshot. */
  readonly deliver: (groupId: number, source: SnapshotSource) => void
  readonly logger: Logger
}

/** Fetches the missing batches of each received partition snapshot, then passes the snapshot to its Raft group. */
export class SnapshotArrivals {
  readonly #parts: SnapshotArrivalsParts
  readonly #preparing = new Map<number, { readonly controller: AbortController; ended: Promise<void> }>()

  constructor(parts: SnapshotArrivalsParts) {
    this.#parts = parts
  }

  /** A Raft group receives at most one snapshot at a time. */
  arrived(groupId: number, from: number, source: SnapshotSource): void {
    const { replica, deliver } = this.#parts
    const found = replica(groupId)
    // A metadata snapshot is always complete. A partition's cannot be compared with a database that is being restored,
    // and the Raft group discards it. It also discards a repeated snapshot, which the leader sends if a restore is slow.
    if (found === undefined || found.group.isRestoring || source.meta.index <= found.group.commit) {
      deliver(groupId, source)
      return
    }
    const controller = new AbortController()
    const ended = this.#prepare(found, from, source, controller.signal).finally(() =>
      this.#preparing.delete(groupId),
    )
    this.#preparing.set(groupId, { controller, ended })
  }

  /** Resolves once the fetching has stopped writing to the database. */
  async cancel(groupId: number): Promise<void> {
    const preparing = this.#preparing.get(groupId)
    preparing?.controller.abort(new Error('the replica is being removed from this broker'))
    await preparing?.ended
  }

  async stop(): Promise<void> {
    await Promise.all(Array.from(this.#preparing.keys(), (groupId) => this.cancel(groupId)))
  }

  async #prepare(
    replica: PartitionReplica,
    from: number,
    source: SnapshotSource,
    signal: AbortSignal,
  ): Promise<void> {
    const { brokerId, catchUp, deliver, logger } = this.#parts
    const { info } = replica
    try {
      const others = info.replicas.filter((id) => id !== brokerId && id !== from)
      const brokers = [from, ...others]
      const isEmpty = replica.nextOffset === 0
      const complete = await catchUp.prepare(info, source, { brokers, signal, isEmpty })
      // If the replica was reopened in the meantime, the database has changed since it was compared.
      if (this.#parts.replica(info.groupId) === replica) deliver(info.groupId, complete)
      else await source.close()
    } catch (err) {
      // The leader will send a newer snapshot. The batches copied so far are kept.
      if (!signal.aborted)
        logger.warn(
          { err, partition: info.name },
          'could not read a received snapshot or fetch its missing batches; waiting for a new snapshot',
        )
      await source.close()
    }
  }
}
