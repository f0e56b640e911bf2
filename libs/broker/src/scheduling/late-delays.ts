import {
  expiresAtOf,
  outlastsJob,
  scheduledName,
  type ScheduleEntry,
  timelinessOf,
  topicOfScheduleLog,
  type WantedKey,
} from '@sluice/domain'
import { awaitedGroups } from '@sluice/metadata'
import type { HeldKey, IndexedMessage } from '@sluice/partition'
import { undecidedHolder } from '../replica/held-deadlines.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { moveOf } from './moved-delay.js'
import type { RunDecision, ScheduleDecision } from './schedule-decision.js'
import type { SchedulingParts } from './scheduling-parts.js'

const PAGE_KEYS_MAX = 1000

/**
 * Frees the dedup keys of delayed unique jobs that cannot start before their deadlines. Such a job stays in the schedule
 * log under another name, so that a successor does not replace it, and is published without its key.
 */
export class LateDelays {
  readonly #replica: PartitionReplica
  readonly #parts: SchedulingParts
  readonly #runDecision: RunDecision
  /** The deadlines of the keys that have had a duplicate, or infinity. Further duplicates need not read the index. */
  readonly #deadlines = new WeakMap<HeldKey, { readonly at: number; readonly isKept: true | undefined }>()

  constructor(replica: PartitionReplica, parts: SchedulingParts, runDecision: RunDecision) {
    this.#replica = replica
    this.#parts = parts
    this.#runDecision = runDecision
  }

  /**
   * Frees those of the keys whose jobs are late. Returns true if any key is free now, or is being published.
   * @throws BrokerError NOT_LEADER, OVERLOADED
   */
  async free(keys: readonly WantedKey[]): Promise<boolean> {
    const suspects = [...new Map(keys.map((key) => [key.hash, key])).values()].filter((key) =>
      this.#mayBeLate(key),
    )
    let isStale = false
    while (suspects.length > 0)
      if (await this.#runDecision((decision) => this.#freePage(decision, suspects))) isStale = true
    return isStale
  }

  #mayBeLate({ hash, until }: WantedKey): boolean {
    const row = this.#replica.heldKeys.get(hash)
    if (row === undefined || row.isCancelled === true || until === 'removed') return false
    const deadline = this.#deadlines.get(row)
    if (deadline === undefined) return true
    return (
      !outlastsJob(until, deadline.isKept) &&
      timelinessOf(deadline.at, row.at, this.#parts.clock) !== 'in-time'
    )
  }

  /** Takes a page from `keys`, and returns like `free`. */
  async #freePage(decision: ScheduleDecision, keys: WantedKey[]): Promise<boolean> {
    const { messages, clock } = this.#parts
    const { heldKeys, info } = this.#replica
    const nameOf = ({ hash }: WantedKey): string => scheduledName('keyed', hash)
    const named = await messages.named(decision.state, keys.slice(0, PAGE_KEYS_MAX).map(nameOf))
    const publishing = new Set(decision.state.round?.keys.map(([, sequence]) => sequence))
    const entries: ScheduleEntry[] = []
    const freed: string[] = []
    let hasLeft = false
    for (const key of keys.splice(0, named.size)) {
      const { hash, until } = key
      const message = named.get(nameOf(key))
      const row = heldKeys.get(hash)
      if (message === undefined || row?.offset !== message.sequence || publishing.has(message.sequence)) {
        hasLeft = true
        continue
      }
      const deadlineAt = this.#deadlineOf(message)
      const isKept = message.details.isKeyKept
      this.#deadlines.set(row, { at: deadlineAt, isKept })
      if (outlastsJob(until, isKept)) continue
      const timeliness = timelinessOf(deadlineAt, message.dueAt, clock)
      if (timeliness === 'in-time' || !this.#expiresInGroup(message)) continue
      if (timeliness === 'undecided') throw undecidedHolder(info.name)
      const details = { ...message.details, isKeyFreed: true } as const
      entries.push(...moveOf({ ...message, details }, message.dueAt, entries.length).entries)
      freed.push(hash)
    }
    if (freed.length > 0) await decision.append(entries, undefined, [], freed)
    return hasLeft || freed.length > 0
  }

  /** The key of a message that is not a unique job lasts for its window, whatever becomes of the job. */
  #deadlineOf({ details, dueAt }: IndexedMessage): number {
    return details.dedupGroup === undefined ? Infinity : (expiresAtOf(details, dueAt) ?? Infinity)
  }

  /** A group without per-message acknowledgement receives every message. */
  #expiresInGroup({ details }: IndexedMessage): boolean {
    const state = this.#parts.metadata()
    const groups = awaitedGroups(state, topicOfScheduleLog(this.#replica.info.topic)!, details.dedupGroup!)
    return [...groups.values()].every((id) => state.consumer(id)?.ack === 'each')
  }
}
