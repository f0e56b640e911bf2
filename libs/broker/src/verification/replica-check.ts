import { type RpcResponse, toBrokerError } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { delay, messageOf } from '@sluice/foundation'
import { type BatchRange, isComparable, isDamage, isRestoring, type RangeDigest } from '@sluice/persistence'
import { RpcError } from '@sluice/rpc'
import type { RangeCalls } from '../copying/range-calls.js'
import { IN_REPAIR } from '../repair/vouching.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import type { Findings } from './findings.js'
import type { StateCheck } from './state-check.js'
import { type Ballot, type Verdict, vote } from './vote.js'

type Damage = RpcResponse<'RANGE_INSPECT'>['damaged']

/** Makes a broker read a range and repair its damage. Only this broker can skip lost messages. */
type Inspect = (
  broker: number,
  range: BatchRange,
  options?: { readonly skipsLost: boolean },
) => Promise<Damage>

interface CheckOptions {
  /** Set for an operator's request, which waits briefly for lagging replicas. */
  readonly awaitReplicas: boolean
  /** Verifies the batches' checksums even if the replicas match, because all of them may have the same damage. */
  readonly isThorough?: boolean
  /** Replaces the messages that are intact on no replica with a gap. */
  readonly skipsLost?: boolean
}

export interface RangeCheck extends Omit<Verdict, 'parts'> {
  readonly partition: string
  readonly from: number
  /** Exclusive end of the compared range. Equals `from` if there was nothing to compare. */
  readonly to: number
  /** The partition's end offset in the leader's database. */
  readonly end: number
  readonly repaired: readonly number[]
  /** The leader's damaged offsets that no other replica has supplied. */
  readonly damaged: Damage
}

/** Attempts to compare a lagging replica, with `awaitReplicas`. */
const LAGGING_ATTEMPTS_MAX = 20
const RETRY_DELAY_MS = 250

interface Reply {
  readonly broker: number
  readonly digest?: RangeDigest
  /** Why the replica has no vote. */
  readonly reason?: string
  /** Set if the replica may soon have the range. */
  readonly isBehind?: true
  /** Set if the replica's database cannot read the range. */
  readonly isDamaged?: true
}

interface ReplicaCheckParts {
  readonly brokerId: number
  readonly ranges: Pick<RangeCalls, 'endOf' | 'digest' | 'digestOf' | 'repair' | 'repairAt'>
  readonly inspect: Inspect
  /** Reads this broker's batches slowly, and repairs nothing. */
  readonly isIntact: (range: BatchRange) => Promise<boolean>
  readonly state: Pick<StateCheck, 'inspect'>
  readonly findings: Findings
}

/** Compares the data in the databases of a partition's replicas, and repairs replicas that differ from the majority. */
export class ReplicaCheck {
  readonly #parts: ReplicaCheckParts

  constructor(parts: ReplicaCheckParts) {
    this.#parts = parts
  }

  /** Compares and repairs one range, from `start` or from the log start offset if that is later. */
  async check(
    replica: Pick<PartitionReplica, 'info' | 'logStart' | 'flushedOffset'>,
    start: number,
    options: CheckOptions,
  ): Promise<RangeCheck> {
    const { findings } = this.#parts
    const { groupId, name, replicas } = replica.info
    const from = Math.max(start, replica.logStart)
    const end = replica.flushedOffset
    const nothing = {
      partition: name,
      from,
      end,
      same: [],
      different: [],
      repaired: [],
      unchecked: [],
      damaged: [],
    }
    if (from >= end) return { ...nothing, to: from }
    const { range, responses, hadDamage, damaged } = await this.#askIntact(
      replicas,
      { groupId, from, to: end },
      options,
    )
    const { parts, same: matching, unchecked } = vote(responses.map(ballotOf))
    // A replica that could not repair its own damage has no vote, but is known to differ.
    const compared = responses
      .filter(
        ({ broker, digest, reason }) =>
          digest !== undefined && (reason === undefined || hadDamage.includes(broker)),
      )
      .map(({ broker }) => broker)
    const found = {
      ...nothing,
      to: range.to,
      damaged,
      unchecked: unchecked.filter(({ broker }) => !compared.includes(broker)),
    }
    // Replicas with unrepaired damage must not outvote an intact one.
    if (damaged.some(({ state }) => state !== 'skipped') || compared.length < (hadDamage.length > 0 ? 1 : 2))
      return found
    findings.counts.rangesChecked++
    const same = matching.filter((broker) => !hadDamage.includes(broker))
    const different = compared.filter((broker) => !same.includes(broker))
    const source = responses.find(({ broker }) => broker === matching[0])
    const repaired = await findings.settle(
      { subject: 'messages', partition: name, ...range },
      {
        parts,
        same: matching,
        different,
        isRequested: options.awaitReplicas,
        repaired: different.filter((broker) => matching.includes(broker)),
      },
      async (broker) => {
        if (matching.length <= replicas.length / 2) throw new Error('no majority of the replicas is intact')
        return this.#repair(broker, range, source!)
      },
    )
    if (same.length + repaired.length === replicas.length) findings.resolveRange(range, replica.logStart)
    return { ...found, same, different, repaired }
  }

  /**
   * Gets each replica's hash of the first part of a range. If they differ, the replicas first repair the batches that
   * they can tell are damaged, which needs no majority.
   */
  async #askIntact(
    replicas: readonly number[],
    rest: BatchRange,
    { awaitReplicas, isThorough = false, skipsLost = false }: CheckOptions,
  ): Promise<{
    readonly range: BatchRange
    readonly responses: readonly Reply[]
    readonly hadDamage: readonly number[]
    readonly damaged: Damage
  }> {
    const { brokerId: self, ranges, inspect, isIntact } = this.#parts
    const hadDamage = new Set<number>()
    const to = await ranges.endOf(rest).catch(async (error: unknown) => {
      if (!isDamage(error)) throw error
      hadDamage.add(self)
      await inspect(self, { ...rest, to: rest.from })
      return ranges.endOf(rest)
    })
    const range = { ...rest, to }
    const first = await this.#askAll(replicas, range, awaitReplicas)
    for (const { broker, isDamaged } of first) if (isDamaged === true) hadDamage.add(broker)
    const isSuspect = hadDamage.size > 0 || differIn(first, contentOf)
    // An inspection reads at full speed, so the scrub starts one only for damage that it has seen.
    const inspects = isSuspect || (isThorough && (awaitReplicas || !(await isIntact(range))))
    const own = inspects ? await inspect(self, range, { skipsLost }) : []
    if (!isSuspect && own.length === 0) return { range, responses: first, hadDamage: [], damaged: [] }
    if (own.some(({ state }) => state === 'repaired')) hadDamage.add(self)
    const isSkipped = own.some(({ state }) => state === 'skipped')
    const doubts = await this.#unprovenTransactions(range.groupId, first)
    await Promise.all(
      first.map(async ({ broker, digest, isDamaged }) => {
        if (broker === self || (digest === undefined && isDamaged !== true)) return
        const damage = await inspect(broker, range).catch((error: unknown) => {
          doubts.set(broker, messageOf(error))
          return []
        })
        if (damage.some(({ state }) => state === 'repairing' || state === 'lost'))
          doubts.set(broker, IN_REPAIR)
        if (damage.length > 0 && !isSkipped) hadDamage.add(broker)
      }),
    )
    const responses = await this.#askAll(replicas, range, awaitReplicas)
    return {
      range,
      responses: responses.map((reply) => {
        const reason = doubts.get(reply.broker)
        return reason === undefined ? reply : { reason, ...reply }
      }),
      hadDamage: [...hadDamage],
      damaged: own.filter(({ state }) => state !== 'repaired'),
    }
  }

  /** Transactions have no checksums, so if they differ, each replica checks its proofs. Returns the failures by broker. */
  async #unprovenTransactions(groupId: number, replies: readonly Reply[]): Promise<Map<number, string>> {
    if (!differIn(replies, (digest) => contentOf({ ...digest, digest: '' }))) return new Map()
    const { damaged, unchecked } = await this.#parts.state.inspect(groupId)
    return new Map([...damaged, ...unchecked].map(({ broker, reason }) => [broker, reason]))
  }

  /** Gets each replica's hash. A reply has a reason instead while only one of the two sides has applied a change to the range. */
  async #askAll(
    replicas: readonly number[],
    range: BatchRange,
    awaitReplicas: boolean,
  ): Promise<readonly Reply[]> {
    for (let attempt = 1; ; attempt++) {
      const responses = awaitReplicas
        ? await Promise.all(replicas.map((broker) => this.#ask(broker, range)))
        : await this.#askSerially(replicas, range)
      const own = responses.find(({ broker }) => broker === this.#parts.brokerId)?.digest
      const isBehind = ({ digest }: Reply): boolean =>
        own !== undefined && digest !== undefined && !isComparable(own, digest)
      if (!responses.some(isBehind)) return responses
      if (!awaitReplicas || attempt === LAGGING_ATTEMPTS_MAX)
        return responses.map((response) =>
          isBehind(response)
            ? {
                broker: response.broker,
                reason:
                  response.digest?.openDigest === own?.openDigest
                    ? 'the range was just compacted'
                    : 'a transaction in the range has just ended',
                isBehind: true,
              }
            : response,
        )
      await delay(RETRY_DELAY_MS)
    }
  }

  /** One replica hashes at a time, so that the others can still commit without delay. */
  async #askSerially(replicas: readonly number[], range: BatchRange): Promise<readonly Reply[]> {
    const responses: Reply[] = []
    for (const broker of replicas) responses.push(await this.#askOnce(broker, range))
    return responses
  }

  async #ask(broker: number, range: BatchRange): Promise<Reply> {
    for (let attempt = 1; ; attempt++) {
      const response = await this.#askOnce(broker, range)
      if (response.isBehind !== true || attempt === LAGGING_ATTEMPTS_MAX) return response
      await delay(RETRY_DELAY_MS)
    }
  }

  async #askOnce(broker: number, range: BatchRange): Promise<Reply> {
    const { brokerId, ranges } = this.#parts
    try {
      const digest = await (broker === brokerId ? ranges.digest(range) : ranges.digestOf(broker, range))
      if (digest === undefined || digest.nextOffset < range.to)
        return {
          broker,
          reason: `lagging: its database ends at offset ${digest?.nextOffset ?? 0}`,
          isBehind: true,
        }
      if (digest.isRepairing === true || isRestoring(digest.appliedIndex))
        return { broker, reason: IN_REPAIR, isBehind: true }
      if (digest.logStart > range.from)
        return { broker, reason: 'part of the range was deleted during the comparison' }
      return { broker, digest }
    } catch (error) {
      const isDamaged = codeOf(error) === 'CORRUPT_BATCH'
      return { broker, reason: messageOf(error), ...(isDamaged && { isDamaged }) }
    }
  }

  /** Copies batches. A replica with other transactions stays unrepaired, because it also holds those in memory. */
  async #repair(broker: number, range: BatchRange, source: Reply): Promise<boolean> {
    const { brokerId, ranges } = this.#parts
    const repair = { ...range, digest: source.digest!.digest, source: source.broker }
    await (broker === brokerId ? ranges.repair(repair) : ranges.repairAt(broker, repair))
    const { digest } = await this.#askOnce(broker, range)
    return digest !== undefined && contentOf(digest) === contentOf(source.digest!)
  }
}

function ballotOf({ broker, digest, reason }: Reply): Ballot {
  return reason === undefined ? { broker, digests: { all: contentOf(digest!) } } : { broker, reason }
}

function differIn(replies: readonly Reply[], partOf: (digest: RangeDigest) => string): boolean {
  return new Set(replies.flatMap(({ digest }) => (digest === undefined ? [] : partOf(digest)))).size > 1
}

function codeOf(error: unknown): string | undefined {
  const failure = error instanceof RpcError && error.code === 'REMOTE' ? toBrokerError(error.remote) : error
  return failure instanceof BrokerError ? failure.code : undefined
}

/** Identifies a range's batches, and which of them are open or aborted. */
function contentOf({ digest, openDigest, abortedDigest }: RangeDigest): string {
  return [digest, openDigest, abortedDigest].join()
}
