import { delay, invariant, messageOf } from '@sluice/foundation'
import type { PartitionInfo } from '@sluice/metadata'
import type { StoredPartition } from '@sluice/persistence'
import type { GroupStorage, SnapshotSource } from '@sluice/raft'
import type { RpcLink } from '@sluice/rpc'
import type { Logger } from 'pino'
import type { ReplicaSnapshots } from '../replica/partition-replica.js'
import { openRemoteCopy } from './database-copies.js'
import type { PartitionCatchUp } from './partition-catch-up.js'

export interface Recovery {
  readonly partition: string
  /** The last Raft log index that the database has for the partition, or 0 if it has no data. */
  readonly storedIndex: number
  /** The Raft log is truncated up to and including this index. */
  readonly compactedIndex: number
  /** When the recovery started, in milliseconds since the epoch. */
  readonly since: number
  readonly failure: string | undefined
}

export interface DatabaseRecoveryParts {
  readonly brokerId: number
  readonly linkTo: (brokerId: number) => Pick<RpcLink, 'request'> | undefined
  readonly snapshots: Pick<ReplicaSnapshots, 'restore'>
  readonly catchUp: {
    prepare(...of: Parameters<PartitionCatchUp['prepare']>): Promise<SnapshotSource>
  }
  /**
   * Returns a Raft group's log, which holds the entries after `compactedIndex`, or `undefined` if it has no log yet.
   */
  readonly logOf: (groupId: number) => Pick<GroupStorage, 'compactedIndex' | 'lastIndex' | 'term'> | undefined
  readonly now: () => number
  readonly logger: Logger
}

const RETRY_MS = 500
/** After this many failed copies, or a restart, an outvoted replica reopens with its own state, because its sources may be waiting for a copy too. */
const OUTVOTED_ATTEMPTS_MAX = 20

/**
 * Rebuilds partitions that the database has lost. A database that was emptied or restored from a backup can lack
 * entries that it had committed and that were then truncated from the Raft log.
 * A lost partition is copied from another broker before its replica is reopened. The replica keeps its Raft log and
 * votes, so no acknowledged message is at risk in the meantime.
 */
export class DatabaseRecovery {
  readonly #parts: DatabaseRecoveryParts
  readonly #stopped = new AbortController()
  readonly #recoveries = new Map<number, Recovery>()
  /** The last snapshot that this process copied, by Raft group id. */
  readonly #copied = new Map<number, { readonly index: number; readonly term: number }>()
  /** The brokers from which each distrusted partition may be copied. */
  readonly #sources = new Map<number, readonly number[]>()
  readonly #running = new Map<
    number,
    { readonly controller: AbortController; readonly ended: Promise<void> }
  >()

  constructor(parts: DatabaseRecoveryParts) {
    this.#parts = parts
  }

  get recoveries(): readonly Recovery[] {
    return [...this.#recoveries.values()]
  }

  /**
   * Returns false if there is a gap between the stored state and the Raft log, or if the database was built from
   * different entries, for example by another broker.
   *
   * A restored snapshot that is newer than the log's end is accepted, and the log restarts from it. One that
   * contradicts the log is accepted only if this process restored it: after a restart, a restore that crashed before it
   * updated the log looks like an unrelated backup.
   */
  fitsLog(groupId: number, stored: StoredPartition | undefined): boolean {
    if (stored?.isRestoring === true || this.#sources.has(groupId)) return false
    const log = this.#parts.logOf(groupId)
    if (log === undefined) return true
    const index = stored?.appliedIndex ?? 0
    if (index < log.compactedIndex) return false
    if (index > log.lastIndex) return stored?.configuration !== undefined
    return index === 0 || log.term(index) === stored?.appliedTerm || this.#isCopied(groupId, stored)
  }

  concerns(groupId: number): boolean {
    return this.#sources.has(groupId) || this.#recoveries.has(groupId)
  }

  /** Makes the next opening of a partition copy it from one of these brokers first. */
  distrust(groupId: number, sources: readonly number[]): void {
    invariant(sources.length > 0, 'an outvoted replica has a source')
    this.#sources.set(groupId, sources)
  }

  /** Copies the partition from a peer, then calls `done`. Only the copy for an outvoted replica can give up. */
  start(info: PartitionInfo, stored: StoredPartition | undefined, done: () => void): void {
    const { groupId, name } = info
    if (this.#recoveries.has(groupId)) return
    const { logOf, now, logger } = this.#parts
    const recovery = {
      partition: name,
      storedIndex: stored === undefined || stored.isRestoring === true ? 0 : stored.appliedIndex,
      compactedIndex: logOf(groupId)?.compactedIndex ?? 0,
      since: now(),
      failure: undefined,
    }
    this.#recoveries.set(groupId, recovery)
    logger.error(recovery, 'the database has lost data; copying the partition from another broker')
    const controller = new AbortController()
    const signal = AbortSignal.any([controller.signal, this.#stopped.signal])
    const ended = this.#recover(info, signal).then((isDone) => {
      this.#recoveries.delete(groupId)
      this.#running.delete(groupId)
      this.#sources.delete(groupId)
      if (isDone) done()
    })
    this.#running.set(groupId, { controller, ended })
  }

  /** Resolves once the recovery has stopped writing to the database. */
  async cancel(groupId: number): Promise<void> {
    this.#sources.delete(groupId)
    const running = this.#running.get(groupId)
    running?.controller.abort(new Error('the replica was moved to another broker'))
    await running?.ended
  }

  async stop(): Promise<void> {
    this.#stopped.abort(new Error('the broker is stopping'))
    await Promise.all(Array.from(this.#running.values(), ({ ended }) => ended))
  }

  #isCopied(groupId: number, stored: StoredPartition | undefined): boolean {
    const copied = this.#copied.get(groupId)
    return copied?.index === stored?.appliedIndex && copied?.term === stored?.appliedTerm
  }

  async #recover(info: PartitionInfo, signal: AbortSignal): Promise<boolean> {
    const peers = this.#sources.get(info.groupId) ?? info.replicas.filter((id) => id !== this.#parts.brokerId)
    for (let attempt = 0; !signal.aborted; attempt++) {
      if (attempt === OUTVOTED_ATTEMPTS_MAX && this.#sources.has(info.groupId)) {
        this.#parts.logger.error(
          { partition: info.name, peers },
          'could not copy the state of the majority; reopening the replica unrepaired',
        )
        return true
      }
      const peer = peers[attempt % peers.length]
      try {
        if (peer === undefined) throw new Error('the partition has no other replica')
        await this.#copyFrom(peer, info, signal)
        return true
      } catch (error) {
        const failure = messageOf(error)
        const recovery = this.#recoveries.get(info.groupId)!
        this.#recoveries.set(info.groupId, { ...recovery, failure })
        if (peer !== undefined)
          this.#parts.logger.warn(
            { partition: info.name, peer, err: error },
            'could not copy the partition; retrying with the next broker',
          )
        await delay(RETRY_MS, signal).catch(() => undefined)
      }
    }
    return false
  }

  async #copyFrom(peer: number, info: PartitionInfo, signal: AbortSignal): Promise<void> {
    const { linkTo, snapshots, catchUp, logOf, logger } = this.#parts
    invariant(peer !== this.#parts.brokerId, 'a replica is never its own source')
    const link = linkTo(peer)
    if (link === undefined) throw new Error(`the address of broker ${peer} is not known`)
    const source = await openRemoteCopy(link, info.groupId, signal)
    const needed = logOf(info.groupId)?.compactedIndex ?? 0
    if (source.meta.index < needed)
      throw new Error(
        `broker ${peer} has the partition only up to index ${source.meta.index}, but the local log starts after index ${needed}`,
      )
    const prepared = await catchUp.prepare(info, source, { brokers: [peer], signal })
    const { appliedIndex, appliedTerm, nextOffset } = await snapshots.restore(info, prepared)
    this.#copied.set(info.groupId, { index: appliedIndex, term: appliedTerm })
    logger.info(
      { partition: info.name, from: peer, appliedIndex, nextOffset },
      'restored the partition in the database',
    )
  }
}
