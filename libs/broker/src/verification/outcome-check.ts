import type { OutcomePlace } from '@sluice/contracts'
import { FIRST_OUTCOME_SEQUENCE } from '@sluice/domain'
import { delay, messageOf, type Random, Task } from '@sluice/foundation'
import { FINAL_STATES } from '@sluice/partition'
import { isDamage, isRestoring, OFFSETS_END } from '@sluice/persistence'
import type { OutcomeCalls, OutcomesDigest, WindowedRange } from '../copying/outcome-calls.js'
import { IN_REPAIR } from '../repair/vouching.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { Findings } from './findings.js'
import { CheckCycle } from './check-cycle.js'
import type { StateCheck } from './state-check.js'
import { type Ballot, type Verdict, vote } from './vote.js'

/** Together longer than a flush without messages can take to start. */
const LAGGING_ATTEMPTS_MAX = 28
const RETRY_DELAY_MS = 250
/** Replaces a digest that matches the leader's, because each follower may hash a different length. */
const LIKE_LEADER = { all: '' }
const NOTHING = { same: [], different: [], repaired: [], unchecked: [] }

type CheckedReplica = Pick<PartitionReplica, 'info' | 'isLeading' | 'committed' | 'consumers'>

interface OutcomeCheckParts {
  readonly brokerId: number
  readonly calls: OutcomeCalls
  readonly replicas: () => Iterable<CheckedReplica>
  readonly random: Random
  readonly state: Pick<StateCheck, 'replace'>
  readonly findings: Findings
}

interface OutcomeComparison extends Omit<Verdict, 'parts'> {
  readonly repaired: readonly number[]
  /** Absent after the last range. */
  readonly next?: OutcomePlace
}

/** `to` is the end of the offsets that the replica has hashed. */
type Reply = Ballot & { readonly to?: number }

/** Compares the stored job outcomes of a partition's followers with the leader's. It repairs the minority. */
export class OutcomeCheck {
  readonly #parts: OutcomeCheckParts
  readonly #cycle = new CheckCycle<CheckedReplica>()
  readonly #scrubbed = new WeakMap<CheckedReplica, OutcomePlace | undefined>()

  constructor(parts: OutcomeCheckParts) {
    this.#parts = parts
  }

  /** Compares the next range of the next partition. */
  async scrub(): Promise<void> {
    const { replicas, random } = this.#parts
    const holders = [...replicas()].filter(
      ({ isLeading, committed }) => isLeading && committed.jobConsumers.size > 0,
    )
    const replica = this.#cycle.next(holders, random)
    if (replica === undefined) return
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
    const { brokerId, calls, findings } = this.#parts
    const { groupId, name } = replica.info
    const [found] = [...replica.committed.jobConsumers]
      .filter(([id, { table }]) => id >= place.consumerId && table!.outcomeLog !== undefined)
      .sort(([a], [b]) => a - b)
    if (found === undefined) return NOTHING
    const [consumerId, { table }] = found
    const from = consumerId === place.consumerId ? place.offset : 0
    const { keptFrom, next } = table!.outcomeLog!.summary
    const whole = { groupId, consumerId, from, to: OFFSETS_END, window: { keptFrom, next } }
    const task = new Task('comparison of job outcomes', { owner: groupId })
    if (task.isDue()) await task.yield()
    const own = await calls.read(whole).catch((error: unknown) => {
      if (!isDamage(error)) throw error
      return { broker: brokerId, reason: messageOf(error) }
    })
    const nextConsumer = { consumerId: consumerId + 1, offset: 0 }
    if ('reason' in own) return { ...NOTHING, unchecked: [own], next: nextConsumer }
    const { head } = own
    if (isRestoring(head.appliedIndex))
      return { ...NOTHING, unchecked: [{ broker: brokerId, reason: IN_REPAIR }] }
    const range = {
      ...whole,
      to: head.to,
      window: { keptFrom, next: head.position?.next ?? FIRST_OUTCOME_SEQUENCE },
    }
    const attemptsMax = awaitReplicas ? LAGGING_ATTEMPTS_MAX : 1
    const { to, parts, ...verdict } = await this.#compare(replica, range, attemptsMax)
    const end = Math.min(to, Math.max(from + 1, replica.consumers.leases(consumerId).cursor))
    const compared = { groupId, consumerId, from, to }
    if (verdict.same.length === replica.info.replicas.length) findings.resolveRange(compared)
    const repaired = await findings.settle(
      { subject: 'job outcomes', partition: name, ...compared, to: end },
      { parts, ...verdict, isRequested: awaitReplicas },
      (broker) => this.#repair(broker, verdict.same, { ...range, to }),
    )
    return { ...verdict, repaired, next: to < OFFSETS_END ? { consumerId, offset: to } : nextConsumer }
  }

  /** Returns true if the broker's outcomes match a source's afterwards. */
  async #repair(broker: number, sources: readonly number[], range: WindowedRange): Promise<boolean> {
    const { state, replicas } = this.#parts
    if (!(await state.replace(range.groupId, broker, sources))) return false
    // This broker's own repair has replaced its replica.
    const replica = [...replicas()].find(({ info }) => info.groupId === range.groupId)
    if (replica === undefined) return false
    const { same } = await this.#compare(replica, range, LAGGING_ATTEMPTS_MAX)
    return same.includes(broker) && sources.some((source) => same.includes(source))
  }

  async #compare(
    replica: CheckedReplica,
    range: WindowedRange,
    attemptsMax: number,
  ): Promise<Verdict & { readonly to: number }> {
    const { brokerId } = this.#parts
    const followers = replica.info.replicas.filter((broker) => broker !== brokerId)
    const ask = (broker: number): Promise<Reply> => this.#ask(broker, replica, range, attemptsMax)
    const replies: Reply[] = []
    // The scrub asks one follower at a time, so that a majority stays free. Waits for lagging ones must overlap.
    if (attemptsMax === 1) for (const broker of followers) replies.push(await ask(broker))
    else replies.push(...(await Promise.all(followers.map(ask))))
    const ends = replies.flatMap((reply) => reply.to ?? [])
    const to = Math.min(range.to, ...ends)
    const result = vote([{ broker: brokerId, digests: LIKE_LEADER }, ...replies])
    // A vote counts only if all replicas have hashed the same offsets.
    if (result.different.length > 0 && ends.some((end) => end > to))
      return this.#compare(replica, { ...range, to }, attemptsMax)
    return { ...result, to }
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
        if (range.window.next === 0) return { broker, to: theirs.to, digests: LIKE_LEADER }
        if (
          hasWindow(theirs, range) &&
          hasWindow(ours, range) &&
          theirs.position!.removedTo === ours.position!.removedTo
        )
          return {
            broker,
            to: theirs.to,
            digests: theirs.digest === ours.digest ? LIKE_LEADER : { all: theirs.digest },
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
