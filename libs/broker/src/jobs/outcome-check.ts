import type { OutcomePlace } from '@sluice/contracts'
import { FIRST_OUTCOME_SEQUENCE } from '@sluice/domain'
import { delay, messageOf, type Random, Task } from '@sluice/foundation'
import { FINAL_STATES } from '@sluice/partition'
import { isDamage, isRestoring, OFFSETS_END } from '@sluice/persistence'
import type { OutcomeCalls, OutcomesDigest, WindowedRange } from '../copying/outcome-calls.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { Difference, RangeCheck } from '../verification/replica-check.js'
import { type Vote, vote } from '../verification/state-vote.js'

/** Together longer than a flush without messages can take to start. */
const LAGGING_ATTEMPTS_MAX = 28
const RETRY_DELAY_MS = 250
/** Replaces a digest that matches the leader's, because each follower may hash a different length. */
const LIKE_LEADER = ''

type CheckedReplica = Pick<PartitionReplica, 'info' | 'isLeading' | 'committed' | 'consumers'>

interface OutcomeCheckParts {
  readonly brokerId: number
  readonly calls: OutcomeCalls
  readonly replicas: () => Iterable<CheckedReplica>
  readonly random: Random
  /** Replaces the brokers' replicas with a source's, and returns the brokers that have finished. */
  readonly replace: (
    groupId: number,
    brokers: readonly number[],
    sources: readonly number[],
  ) => Promise<readonly number[]>
  readonly alarm: (groupId: number, difference: Difference) => void
}

interface OutcomeComparison extends Pick<RangeCheck, 'same' | 'different' | 'repaired' | 'unchecked'> {
  /** Absent after the last range. */
  readonly next?: OutcomePlace
}

type Reply = { readonly broker: number } & (
  | { readonly to: number; readonly digest: string }
  | { readonly reason: string }
)

/** Compares the stored job outcomes of a partition's followers with the leader's. It repairs the minority. */
export class OutcomeCheck {
  readonly #parts: OutcomeCheckParts
  readonly #scrubbed = new WeakMap<CheckedReplica, OutcomePlace | undefined>()

  constructor(parts: OutcomeCheckParts) {
    this.#parts = parts
  }

  /** Compares the next range of a random partition. */
  async scrub(): Promise<void> {
    const { replicas, random } = this.#parts
    const holders = [...replicas()].filter(
      ({ isLeading, committed }) => isLeading && committed.jobConsumers.size > 0,
    )
    if (holders.length === 0) return
    const replica = holders[Math.floor(random.next() * holders.length)]!
    const place = this.#scrubbed.get(replica) ?? { consumerId: 0, offset: 0 }
    // The database's failures are reported elsewhere.
    const found = await this.check(replica, place, { awaitReplicas: false }).catch(() => undefined)
    this.#scrubbed.set(replica, found === undefined ? place : found.next)
  }

  /** Compares about 1 MiB of one consumer's outcomes, from `place` on. */
  async check(
    replica: CheckedReplica,
    place: OutcomePlace,
    { awaitReplicas }: { readonly awaitReplicas: boolean },
  ): Promise<OutcomeComparison> {
    const { calls, replace, alarm } = this.#parts
    const { groupId, name } = replica.info
    const [found] = [...replica.committed.jobConsumers]
      .filter(([id, { table }]) => id >= place.consumerId && table!.outcomeLog !== undefined)
      .sort(([a], [b]) => a - b)
    if (found === undefined) return { same: [], different: [], repaired: [], unchecked: [] }
    const [consumerId, { table }] = found
    const from = consumerId === place.consumerId ? place.offset : 0
    const { keptFrom, next } = table!.outcomeLog!.summary
    const whole = { groupId, consumerId, from, to: OFFSETS_END, window: { keptFrom, next } }
    const task = new Task('comparison of job outcomes', { owner: groupId })
    if (task.isDue()) await task.yield()
    const own = await calls.read(whole).catch((error: unknown) => {
      if (!isDamage(error)) throw error
      return { broker: this.#parts.brokerId, reason: messageOf(error) }
    })
    if ('reason' in own)
      return {
        same: [],
        different: [],
        repaired: [],
        unchecked: [own],
        next: { consumerId: consumerId + 1, offset: 0 },
      }
    const { head } = own
    const range = {
      ...whole,
      to: head.to,
      window: { keptFrom, next: head.position?.next ?? FIRST_OUTCOME_SEQUENCE },
    }
    const attemptsMax = awaitReplicas ? LAGGING_ATTEMPTS_MAX : 1
    const { to, same, different, unchecked } = await this.#compare(replica, range, attemptsMax)
    let repaired: readonly number[] = []
    if (different.length > 0) {
      const end = Math.min(to, Math.max(from + 1, replica.consumers.leases(consumerId).cursor))
      if (same.length > 0) repaired = await replace(groupId, different, same)
      alarm(groupId, {
        partition: name,
        from,
        to: end,
        same,
        different,
        repaired,
        isOfOutcomes: true,
      })
    }
    return {
      different,
      same,
      repaired,
      unchecked,
      next: to < OFFSETS_END ? { consumerId, offset: to } : { consumerId: consumerId + 1, offset: 0 },
    }
  }

  async #compare(
    replica: CheckedReplica,
    range: WindowedRange,
    attemptsMax: number,
  ): Promise<Vote & Pick<RangeCheck, 'to' | 'unchecked'>> {
    const { brokerId } = this.#parts
    const followers = replica.info.replicas.filter((broker) => broker !== brokerId)
    const replies = await Promise.all(
      followers.map((broker) => this.#ask(broker, replica, range, attemptsMax)),
    )
    const compared = replies.filter((reply) => 'digest' in reply)
    const to = Math.min(range.to, ...compared.map((reply) => reply.to))
    const ballots = [{ broker: brokerId, digest: LIKE_LEADER }, ...compared].map(({ broker, digest }) => ({
      broker,
      digests: { digest },
    }))
    const result = vote(ballots, followers.length + 1)
    // A vote counts only if all replicas have hashed the same offsets.
    if (result.different.length > 0 && compared.some((reply) => reply.to > to))
      return this.#compare(replica, { ...range, to }, attemptsMax)
    return { ...result, to, unchecked: replies.filter((reply) => 'reason' in reply) }
  }

  async #ask(
    broker: number,
    replica: CheckedReplica,
    asked: WindowedRange,
    attemptsMax: number,
  ): Promise<Reply> {
    const { calls } = this.#parts
    try {
      for (let attempt = 1; ; attempt++) {
        const { keptFrom } = replica.consumers.leases(asked.consumerId).outcomeLog?.summary ?? asked.window
        const range = { ...asked, window: { ...asked.window, keptFrom } }
        const theirs = await calls.digestOf(broker, range)
        const ours = await calls.wholeDigest({ ...range, to: theirs.to })
        if (range.window.next === 0) return { broker, to: theirs.to, digest: LIKE_LEADER }
        if (
          hasWindow(theirs, range) &&
          hasWindow(ours, range) &&
          theirs.position!.removedTo === ours.position!.removedTo
        )
          return {
            broker,
            to: theirs.to,
            digest: theirs.digest === ours.digest ? LIKE_LEADER : theirs.digest,
          }
        if (attempt === attemptsMax) return { broker, reason: 'lagging: its job outcomes are still changing' }
        await delay(RETRY_DELAY_MS)
      }
    } catch (error) {
      return { broker, reason: messageOf(error) }
    }
  }
}

/** Returns true if the database has stored the window's newest outcomes, and has not expired its oldest. */
function hasWindow({ appliedIndex, position }: OutcomesDigest, { window }: WindowedRange): boolean {
  if (position === undefined || isRestoring(appliedIndex) || position.next < window.next) return false
  return FINAL_STATES.every((state) => position.keptFrom[state] <= window.keptFrom[state])
}
