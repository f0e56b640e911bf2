import { FilterMatcher, type FilterJson } from '@sluice/domain'
import type { Available } from '@sluice/partition'
import type { PartitionLeader } from '../../replica/partition-replica.js'
import { FilteredBacklog } from './filtered-backlog.js'
import { FilteredReader } from '../reading/filtered-reader.js'
import { gapsIn } from '../reading/gaps.js'
import { skipsOfBlock } from '../leasing/lease-cleanup.js'
import type { PartitionReader } from '../reading/partition-reader.js'

const FIRST_MATCH = { messagesMax: 1, bytesMax: 1, isWhole: true } as const

/** A leader's state for a consumer with a filter, in one partition and Raft term. */
export class PartitionFilter {
  readonly matcher: FilterMatcher
  readonly reader: FilteredReader
  readonly backlog: FilteredBacklog
  readonly #leader: PartitionLeader
  readonly #consumerId: number
  /**
   * The offsets [from, to) at which no message matches. They stay valid, because within a term an offset never gets
   * another message.
   */
  #scanned = { from: 0, to: 0, endsAtMatch: false }

  constructor(leader: PartitionLeader, reader: PartitionReader, consumerId: number, filter: FilterJson) {
    this.matcher = new FilterMatcher(filter)
    this.reader = new FilteredReader(reader, this.matcher)
    this.backlog = new FilteredBacklog(leader.replica, this.reader, consumerId)
    this.#leader = leader
    this.#consumerId = consumerId
  }

  /**
   * Returns false if no stored or proposed message matches from this offset on. It makes at most one read, from memory,
   * and returns true if that cannot decide.
   */
  mayMatchFrom(offset: number): boolean {
    const { replica, projection } = this.#leader
    if (offset < this.#scanned.from || offset > this.#scanned.to)
      this.#scanned = { from: offset, to: offset, endsAtMatch: false }
    const { from, to, endsAtMatch } = this.#scanned
    if (endsAtMatch || to >= projection.stableOffset) return endsAtMatch
    const { range } = this.reader.peek(replica, to, { ...FIRST_MATCH, withProposed: projection })
    if (range === undefined) return true
    this.#scanned = { from, to: range.to - range.count, endsAtMatch: range.count > 0 }
    return this.#scanned.to < projection.stableOffset
  }

  /** True if the cursor is neither at a known match nor at the end of the committed messages. */
  mayAdvance(): boolean {
    const { cursor } = this.#leader.proposedLeases(this.#consumerId)
    const { to, endsAtMatch } = this.#scanned
    return cursor < this.#leader.replica.stableOffset && !(endsAtMatch && to === cursor)
  }

  /**
   * Synchronously proposes to move the cursor towards the next match, as far as one read from memory allows.
   * @returns `undefined` if the messages at the cursor must be loaded first
   */
  advance(): Promise<unknown> | undefined {
    const [leader, consumerId] = [this.#leader, this.#consumerId]
    const { cursor, nextCancelled } = leader.proposedLeases(consumerId)
    const { range } = this.reader.peek(leader.replica, cursor, { ...FIRST_MATCH, end: nextCancelled })
    if (range === undefined) return undefined
    if (range.count > 0) this.#scanned = { from: cursor, to: range.to - 1, endsAtMatch: true }
    const to = range.to - range.count
    if (to === cursor) return Promise.resolve()
    const skips = skipsOfBlock(leader, consumerId, gapsIn(range))
    return leader.updateConsumer({ kind: 'block', consumerId, from: cursor, to, keys: [], ...skips })
  }

  /**
   * Advances the cursor until it reaches a match or the messages that were published after the call, or until
   * `isActive` returns false.
   */
  async catchUp(isActive: () => boolean): Promise<void> {
    const { replica } = this.#leader
    const end = replica.stableOffset
    while (isActive() && this.mayAdvance()) {
      const { cursor } = this.#leader.proposedLeases(this.#consumerId)
      if (cursor >= end) return
      await (this.advance() ?? this.reader.load(replica, cursor))
    }
  }
}

/**
 * True if a lease request may find a message in the range. It applies the filter, so that a rejected message wakes no
 * worker.
 */
export function isLeasable(
  { from, earlier }: Available,
  end: number,
  filter: PartitionFilter | undefined,
): boolean {
  return from < end && (earlier !== undefined || (filter?.mayMatchFrom(from) ?? true))
}
