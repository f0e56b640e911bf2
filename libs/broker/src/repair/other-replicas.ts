import type { RpcResponse } from '@sluice/contracts'
import { messageOf } from '@sluice/foundation'
import { inheritedLimitsKeepJobs, isLeaving, type MetadataState } from '@sluice/metadata'
import type { StoredBatch } from '@sluice/partition'
import type { BatchRange, Stores } from '@sluice/persistence'

export type Fetched =
  | {
      readonly kind: 'found'
      readonly batches: readonly StoredBatch[]
      readonly sourceIndex?: number | undefined
    }
  /** No other replica has the offsets before `to`. With `isLagging`, one may still receive them. */
  | { readonly kind: 'absent'; readonly to: number; readonly isLagging: boolean }
  | { readonly kind: 'unknown'; readonly reason: string }

export interface OtherReplicasParts {
  readonly brokerId: number
  readonly ranges: {
    digestOf(brokerId: number, range: BatchRange): ReturnType<Stores['ranges']['digest']>
    inspectAt(brokerId: number, range: BatchRange): Promise<RpcResponse<'RANGE_INSPECT'>['damaged']>
    readFrom(brokerId: number, range: BatchRange): Promise<readonly StoredBatch[]>
  }
  readonly metadata: () => MetadataState
  /** Returns true if that broker can read a whole state of the partition. Unless `mayLag`, this broker's Raft log must continue from it. */
  readonly hasState: (brokerId: number, groupId: number, mayLag: boolean) => Promise<boolean>
}

/** Looks for intact copies of what this broker cannot read. It asks all replicas at once, so a hung one causes no delay. */
export class OtherReplicas {
  readonly #parts: OtherReplicasParts

  constructor(parts: OtherReplicasParts) {
    this.#parts = parts
  }

  /**
   * Fetches consecutive verified batches, starting with the one that contains `range.from`.
   * @param appliedIndex this broker's stored index, which a replica of a compacted topic, a work queue or a partition with
   * transactions must have reached. Its batches could otherwise have deleted or aborted messages.
   * @param isFinal makes the replicas read their quarantined tables first, because absent offsets will be given up
   */
  async batches(range: BatchRange, appliedIndex: number, { isFinal = false } = {}): Promise<Fetched> {
    const state = this.#parts.metadata()
    const info = state.partitionByGroup(range.groupId)
    if (info === undefined) return { kind: 'unknown', reason: 'the metadata does not have the partition yet' }
    const { retentionByKey, retentionAckedMs } = state.topic(info.topic)?.settings ?? {}
    const isWorkQueue = retentionAckedMs !== undefined || inheritedLimitsKeepJobs(state, info.topic)
    const own = { appliedIndex, isFinal, isSparse: retentionByKey === true || isWorkQueue }
    const replies = this.#others(info.replicas).map((broker) => this.#ask(broker, range, own))
    const decisive = await first(replies, ({ kind }) => kind === 'found')
    if (decisive !== undefined) return decisive
    const absent = { kind: 'absent' as const, to: range.to, isLagging: false }
    for (const reply of await Promise.all(replies)) {
      if (reply.kind !== 'absent') return reply
      absent.to = Math.min(absent.to, reply.to)
      absent.isLagging ||= reply.isLagging
    }
    return absent
  }

  async canReplaceState(groupId: number): Promise<boolean> {
    const state = this.#parts.metadata()
    if (state.wasRemoved(groupId)) return true
    return this.canCopyFrom(this.#others(state.partitionByGroup(groupId)?.replicas ?? []), groupId)
  }

  /** Returns true once one of the brokers has opened a copy of the partition's state, and has read all of it. */
  async canCopyFrom(brokers: readonly number[], groupId: number, { mayLag = false } = {}): Promise<boolean> {
    const replies = brokers.map((broker) => this.#parts.hasState(broker, groupId, mayLag).catch(() => false))
    return (await first(replies, (hasState) => hasState)) ?? false
  }

  #others(replicas: readonly number[]): readonly number[] {
    return replicas.filter((broker) => broker !== this.#parts.brokerId)
  }

  async #ask(
    broker: number,
    range: BatchRange,
    own: { readonly appliedIndex: number; readonly isFinal: boolean; readonly isSparse: boolean },
  ): Promise<Fetched> {
    const { ranges, metadata } = this.#parts
    const { from, to } = range
    try {
      const stored = await ranges.digestOf(broker, { ...range, to: from })
      if (stored === undefined || stored.nextOffset <= from) return { kind: 'absent', to, isLagging: true }
      if (stored.logStart > from)
        return { kind: 'unknown', reason: `broker ${broker} has already deleted them` }
      const sourceIndex = stored.appliedIndex
      const mustBeCurrent = own.isSparse || stored.removedAbortsEnd !== undefined
      if (mustBeCurrent && sourceIndex < own.appliedIndex)
        return { kind: 'unknown', reason: `broker ${broker} is lagging` }
      const damaged = own.isFinal ? await ranges.inspectAt(broker, range) : []
      const pending = damaged.find(({ state }) => state === 'repairing')
      const batches = await ranges.readFrom(broker, range)
      const begin = batches[0]?.baseOffset ?? to
      if (begin > from && pending !== undefined)
        return { kind: 'unknown', reason: `${pending.reason} (reported by broker ${broker})` }
      if (begin > from) return { kind: 'absent', to: begin, isLagging: false }
      return { kind: 'found', batches, sourceIndex }
    } catch (error) {
      const known = metadata().broker(broker)
      if (known !== undefined && isLeaving(known)) return { kind: 'absent', to, isLagging: true }
      return { kind: 'unknown', reason: `broker ${broker} could not send them: ${messageOf(error)}` }
    }
  }
}

/** Resolves with the first result that is wanted, or with `undefined` once all have arrived. */
function first<T>(results: readonly Promise<T>[], isWanted: (result: T) => boolean): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const arrivals = results.map(async (pending) => {
      const result = await pending
      if (isWanted(result)) resolve(result)
    })
    Promise.all(arrivals).then(() => resolve(undefined), reject)
  })
}
