import assert from 'node:assert/strict'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { JobReport } from '@sluice/contracts'
import { type JobOptions, type LeaseOrder, rankTimeOf } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { FINAL_STATES, PartitionState } from '@sluice/partition'
import { decodePartitionState, encodePartitionState } from '../../src/copying/partition-snapshot.js'
import { SingleReplica } from '../single-replica.js'
import { ACK, countsOf, DELIVERIES_MAX, type Held, JobQueue, LEASE_MS } from './job-queue.js'

interface Job {
  state: JobReport['state']
  attempts: number
  stalls?: number
  /** A lease has expired, and no nack has followed. */
  isSuspected?: boolean
  /** Its latest lease has expired. */
  isAbandoned?: boolean
  isBackingOff?: boolean
  result?: string
  /** The partition may have forgotten how the job ended. */
  mayBeUnknown?: boolean
  /** Only its message may still identify this cancelled job. */
  mayHaveExpired?: boolean
  /** Its cancellation has reinstated a lease that a seek had ended. */
  isReinstated?: boolean
  /** Why it is `unknown`, after it has failed or completed. */
  ending?: 'discarded' | 'dropped'
}

interface Run {
  readonly order: LeaseOrder
  readonly seed: number
  /** Some jobs have a priority or their own limit, and some requests start their jobs at once. */
  readonly hasOptions?: true
  readonly stallsMax?: number
  /** Some completed jobs are discarded, by their ids or with their acks. */
  readonly discards?: true
}

const PRIORITIES = [-(2 ** 31), -1, 0, 0, 1, 1, 2 ** 31 - 1]

const DISCARDED: Job = { state: 'unknown', attempts: 0, ending: 'discarded' }

const isOpen = ({ state }: Job): boolean => !['completed', 'failed', 'cancelled', 'unknown'].includes(state)

const offsetsOf = (jobs: readonly JobReport[]): number[] => jobs.map(({ offset }) => offset)

let partition: SingleReplica
beforeEach(async () => {
  partition = await SingleReplica.start()
})
afterEach(() => partition.destroy())

/** Runs random requests against a partition, and keeps what each job's status must be. */
class Model {
  readonly jobs: Job[] = []
  readonly #queue: JobQueue
  readonly #random: SeededRandom
  /** Separate, so that a seed takes the same steps without options. */
  readonly #optionRandom: SeededRandom | undefined
  readonly #discardRandom: SeededRandom | undefined
  readonly #options: JobOptions[] = []
  readonly #order: LeaseOrder
  readonly #stallsMax: number | undefined
  readonly #hasLists: boolean
  #held: Held[] = []
  /** The job that was last withheld from a response. After a seek, a reload or another response, the leader may have forgotten it. */
  #withheld: { readonly offset: number; isRemembered: boolean } | undefined
  /** The leases that seeks have ended, and that have not expired. */
  #revoked: (Held & { readonly attempts: number })[] = []

  constructor({ order, seed, hasOptions, stallsMax, discards }: Run) {
    this.#queue = new JobQueue(partition, order)
    this.#order = order
    this.#stallsMax = stallsMax
    this.#optionRandom = hasOptions && new SeededRandom(1000 + seed)
    this.#discardRandom = discards && new SeededRandom(2000 + seed)
    this.#hasLists = order === 'key' || order === 'fair' || (order === 'any' && hasOptions === true)
    this.#random = new SeededRandom(seed)
  }

  step(): Promise<void> {
    if (this.#order === 'any' && this.#optionRandom?.below(8) === 0) return this.#checkDeliveryOrder()
    if (this.jobs.length > 0 && this.#discardRandom?.below(8) === 0)
      return this.#discard(this.#recentOffset())
    const roll = this.#below(100)
    if (roll < 8 || this.jobs.length === 0) return this.#publish()
    if (roll < 30) return this.#lease()
    if (roll < 32) return this.#settleRevoked()
    if (roll < 62) return this.#settle(this.#below(6))
    if (roll < 66) return this.#endFailure()
    if (roll < 68) return this.#queue.store()
    if (roll < 70) return this.#seek()
    if (roll < 82) return this.#cancel(this.#recentOffset())
    if (roll < 90) return this.#retry(this.#recentOffset())
    if (roll < 94) return this.#expire()
    if (roll < 96) return this.#evict()
    if (roll < 98) return this.#reload()
    return roll < 99 ? this.#trim() : this.#seek()
  }

  async check(): Promise<void> {
    partition.checkConsistency()
    const statuses = await this.#queue.statuses()
    expect(await this.#queue.counts()).toEqual(countsOf(statuses))
    const kept = statuses.filter(({ state }) => !['cancelling', 'cancelled', 'unknown'].includes(state))
    expect(await this.#queue.takenKeys()).toEqual(kept.map(({ offset }) => offset))
    await this.#checkFinishOrder(statuses)
    // That check files the prioritised jobs, so with those it is a step of its own.
    if (this.#order !== 'any' || this.#optionRandom === undefined) await this.#checkDeliveryOrder(statuses)
    for (const { offset, state, result, attempts, stalls = 0, worker } of statuses) {
      const job = this.jobs[offset]!
      if (state === 'unknown' && job.mayBeUnknown === true && job.ending === undefined)
        this.jobs[offset] = { state, attempts: 0 }
      else assert.deepEqual({ offset, state, result }, { offset, state: job.state, result: job.result })
      if (isOpen(job) || state === 'failed') assert.equal(attempts, job.attempts)
      if (isOpen(job) && job.isReinstated !== true) assert.equal(stalls, job.stalls ?? 0)
      if (job.ending !== undefined)
        assert.deepEqual(await this.#queue.resolve('redrive', offset), [job.ending])
      if (state === 'active') assert.equal(worker, 'mill')
    }
    assert.equal(
      partition.replica.consumers.countUnread(this.#queue.consumerId),
      this.jobs.filter(isOpen).length,
    )
  }

  async #checkFinishOrder(statuses: readonly JobReport[]): Promise<void> {
    const query = { consumerId: this.#queue.consumerId, states: FINAL_STATES, limit: 1000 }
    const finished = statuses.filter(({ state }) => FINAL_STATES.some((one) => one === state))
    const { jobs } = await partition.jobs().list({ ...query, from: 0, isUnranked: true })
    const unranked = finished.filter((job) => rankTimeOf(job) === undefined)
    expect(offsetsOf(jobs)).toEqual(offsetsOf(unranked))
    const { ranks } = await partition
      .jobs()
      .rank({ ...query, listId: 1, before: [0, 0], isReversed: true, workDivisor: 1 })
    const expected = finished.flatMap((job) =>
      unranked.includes(job) ? [] : [[rankTimeOf(job)!, job.offset] as const],
    )
    expect(ranks).toEqual(expected.sort(([a], [b]) => a - b))
  }

  async #checkDeliveryOrder(known?: readonly JobReport[]): Promise<void> {
    const statuses = known ?? (await this.#queue.statuses())
    const priorityOf = ({ offset }: JobReport): number =>
      this.#order === 'any' ? (this.#options[offset]!.priority ?? 0) : 0
    const dueAtOf = ({ retryAt = 0 }: JobReport): number => (/key|partition/.test(this.#order) ? 0 : retryAt)
    const jobs = statuses
      .filter(({ state }) => state === 'waiting' || state === 'retrying')
      .sort((a, b) => dueAtOf(a) - dueAtOf(b) || priorityOf(b) - priorityOf(a))
    expect(await this.#queue.deliveryOrder(false)).toEqual(offsetsOf(jobs))
    expect(await this.#queue.deliveryOrder(true)).toEqual(offsetsOf(jobs).reverse())
    if (this.#order !== 'any') return
    const range = { min: -1, max: 0 }
    const selected = jobs.filter((job) => range.min <= priorityOf(job) && priorityOf(job) <= range.max)
    expect(await this.#queue.deliveryOrder(false, range)).toEqual(offsetsOf(selected))
    const count = selected.filter(({ retryAt }) => retryAt === undefined).length
    expect(await this.#queue.countPriorities([range])).toEqual([{ count, accuracy: 'exact' }])
  }

  async drain(): Promise<void> {
    await this.#expire()
    for (let round = 0; round < this.jobs.length && this.jobs.some(isOpen); round++) {
      await this.#lease()
      while (this.#held.length > 0) await this.#settle(0)
    }
  }

  async #publish(): Promise<void> {
    const keys = Array.from({ length: 1 + this.#below(8) }, () => 'aabc-'.charAt(this.#below(5)))
    this.jobs.push(...keys.map((): Job => ({ state: 'waiting', attempts: 0 })))
    const random = this.#optionRandom?.below(4) === 0 ? undefined : this.#optionRandom
    const options = keys.map(() => (random === undefined ? {} : drawOptions(random)))
    this.#options.push(...options)
    await this.#queue.publish(keys.join(''), options, true)
  }

  async #lease(): Promise<void> {
    const [countMax, startsAtOnce] = [1 + this.#below(4), this.#optionRandom?.below(2) === 0]
    const { skipped } = partition.replica.consumers.leases(this.#queue.consumerId)
    const all = await this.#queue.lease(countMax, { startsAtOnce, stallsMax: this.#stallsMax })
    const live = all.filter(({ isDead }) => !isDead).map(({ from }) => from)
    // A report of deleted messages can take a response of its own.
    if (this.#order === 'any' && (skipped === 0 || live.length > 0))
      this.#checkOrder(live, countMax, startsAtOnce)
    // In timestamp order, the read manager isolates a job.
    if (this.#order !== 'time' && live.length > 1)
      assert.equal(
        live.find((offset) => this.#runsAlone(offset, startsAtOnce)),
        undefined,
      )
    for (const held of all) {
      const job = this.jobs[held.from]!
      assert.match(job.state, /waiting|retrying/)
      assert.equal(held.isDead, this.#isDead(held.from))
      if (held.isDead) await this.#deadLetter([held])
      else {
        const { attempts, stalls = 0, isSuspected = false } = job
        this.jobs[held.from] = { state: 'active', attempts: attempts + 1, stalls, isSuspected }
        this.#held.push(held)
      }
    }
  }

  #checkOrder(live: readonly number[], countMax: number, startsAtOnce: boolean): void {
    const priorityOf = (offset: number): number => this.#options[offset]!.priority ?? 0
    const available = this.jobs.flatMap(({ state, isBackingOff = false }, offset) =>
      /waiting|retrying/.test(state) && !isBackingOff && !this.#isDead(offset) ? offset : [],
    )
    const { offset: withheld = -1, isRemembered = false } = this.#withheld ?? {}
    this.#doubtWithheld()
    const mayOvertake = available.includes(withheld) && this.#runsAlone(withheld, startsAtOnce)
    if (mayOvertake && (isRemembered || live.includes(withheld))) {
      assert.deepEqual(new Set(live), new Set([withheld]))
      return
    }
    const next = available.sort((a, b) => priorityOf(b) - priorityOf(a)).slice(0, countMax)
    const isolated = next.findIndex((offset) => this.#runsAlone(offset, startsAtOnce))
    assert.deepEqual(new Set(live), new Set(isolated === -1 ? next : next.slice(0, Math.max(isolated, 1))))
    if (isolated > 0) this.#withheld = { offset: next[isolated]!, isRemembered: true }
  }

  #doubtWithheld(): void {
    if (this.#withheld !== undefined) this.#withheld.isRemembered = false
  }

  #runsAlone(offset: number, startsAtOnce: boolean): boolean {
    const { attempts, stalls = 0, isSuspected = false } = this.jobs[offset]!
    if (this.#stallsMax !== undefined) return stalls === this.#stallsMax && (isSuspected || !startsAtOnce)
    const { deliveriesMax = DELIVERIES_MAX } = this.#options[offset]!
    return deliveriesMax === 1 ? !startsAtOnce : attempts + 1 === deliveriesMax
  }

  #isDead(offset: number, groupLimit = DELIVERIES_MAX): boolean {
    const { attempts, stalls = 0 } = this.jobs[offset]!
    return attempts >= (this.#options[offset]!.deliveriesMax ?? groupLimit) || stalls > (this.#stallsMax ?? 0)
  }

  async #deadLetter(letters: readonly Held[]): Promise<void> {
    await this.#queue.settle(ACK, letters)
    for (const { from } of letters) this.jobs[from]!.state = 'failed'
  }

  async #settle(choice: number): Promise<void> {
    const queue = this.#queue
    const held = this.#held.splice(this.#below(Math.max(this.#held.length, 1)), 1)
    if (held.length === 0) return
    const offset = held[0]!.from
    const job = this.jobs[offset]!
    const isCancelling = job.state === 'cancelling'
    if (choice < 2) {
      if (choice === 1) job.result = JSON.stringify(`é\n${offset}`)
      const isReplayed = this.#isAhead(offset)
      const discardsCompleted = this.#discardRandom?.below(3) === 0
      const results = job.result === undefined ? undefined : [{ offset, isError: false, text: job.result }]
      const ack = { ...ACK, ...(results && { results }), ...(discardsCompleted && { discardsCompleted }) }
      assert.equal(await queue.settle(ack, held), !isReplayed)
      if (!isReplayed && discardsCompleted) {
        const { completion } = await queue.status(offset)
        assert.deepEqual([completion?.attempts, completion?.result], [job.attempts, job.result])
        this.jobs[offset] = { ...DISCARDED }
      } else if (!isReplayed) job.state = 'completed'
      else if (job.isReinstated === true) this.#endCancelled(offset)
      else this.jobs[offset] = { state: 'waiting', attempts: 0 }
    } else if (choice === 2) {
      const progress = [{ offset, text: '1' }]
      assert.equal(await queue.settle({ kind: 'extend', forMs: 0, progress }, held), !isCancelling)
      this.#held.push(...held)
    } else {
      const failure = { afterMs: this.#below(2) * LEASE_MS, error: 'no', stack: '' }
      const kind = (['release', 'nack', 'reject'] as const)[choice - 3]!
      await queue.settle({ kind, ...failure }, held)
      if (kind === 'release') job.attempts--
      else job.isSuspected = false
      job.isBackingOff = kind === 'nack' && failure.afterMs > 0
      if (isCancelling) this.#endCancelled(offset)
      else job.state = job.attempts === 0 ? 'waiting' : 'retrying'
      if (kind === 'reject') await this.#deadLetter(await queue.leaseDead())
    }
  }

  async #discard(offset: number): Promise<void> {
    const isCompleted = this.jobs[offset]!.state === 'completed'
    assert.equal(await this.#queue.discardCompleted(offset), isCompleted)
    if (isCompleted) this.jobs[offset] = { ...DISCARDED }
  }

  async #cancel(offset: number): Promise<void> {
    const job = this.jobs[offset]!
    if (this.#held.some(({ from }) => from === offset)) job.state = 'cancelling'
    else if (isOpen(job)) this.#endCancelled(offset)
    assert.equal((await this.#queue.cancel(offset)).state, job.state)
  }

  #endCancelled(offset: number): void {
    const job = this.jobs[offset]!
    const revoked = this.#revoked.find(({ from }) => from === offset)
    delete job.result
    job.state = revoked === undefined ? 'cancelled' : 'cancelling'
    if (revoked === undefined) return
    job.attempts = Math.max(job.attempts, revoked.attempts)
    job.isReinstated = true
    this.#revoked = this.#revoked.filter((other) => other !== revoked)
    this.#held.push(revoked)
  }

  async #settleRevoked(): Promise<void> {
    await this.#queue.settle({ kind: 'release' }, this.#revoked.splice(0, 1))
  }

  async #retry(offset: number): Promise<void> {
    const job = this.jobs[offset]!
    const { state } = job
    // The request does not have the group's limit.
    if (state === 'retrying' && job.isAbandoned === true && this.#isDead(offset, Infinity))
      return assert.rejects(this.#queue.retry(offset), /attempt/)
    job.isBackingOff = false
    const isRedriven = state === 'failed' && offset >= partition.replica.logStart
    assert.equal(await this.#queue.retry(offset), isRedriven || state === 'retrying')
    if (isRedriven) this.jobs[offset] = { state: 'waiting', attempts: 0 }
  }

  async #endFailure(): Promise<void> {
    const failed = [...this.jobs.keys()].filter((offset) => this.jobs[offset]!.state === 'failed')
    if (failed.length === 0) return this.#settle(5)
    const offset = failed[this.#below(failed.length)]!
    const isDiscard = this.#below(3) > 0
    assert.deepEqual(await this.#queue.resolve(isDiscard ? 'discard' : 'drop', offset), ['done'])
    this.jobs[offset] = { state: 'unknown', attempts: 0, ending: isDiscard ? 'discarded' : 'dropped' }
  }

  async #expire(): Promise<void> {
    partition.clock.advance(LEASE_MS)
    // A cancelled job may wait for a revoked lease once more, until the next sweep.
    await this.#queue.settle({ kind: 'release' }, this.#revoked.splice(0))
    for (const job of this.jobs) job.isBackingOff = false
    for (const { from } of this.#held.splice(0)) {
      const job = this.jobs[from]!
      job.state = job.state === 'cancelling' ? 'cancelled' : 'retrying'
      job.isSuspected = job.isAbandoned = true
      if (this.#stallsMax === undefined) continue
      job.stalls = (job.stalls ?? 0) + 1
      if (job.stalls <= this.#stallsMax) job.attempts--
    }
    await (this.#below(2) === 0 ? this.#queue.enforceRetention() : this.#lease())
  }

  async #evict(): Promise<void> {
    for (const [offset, job] of this.jobs.entries())
      if (!isOpen(job) && (job.state !== 'cancelled' || offset < partition.replica.logStart))
        job.mayBeUnknown = true
    for (const job of this.jobs) if (job.state === 'cancelled') job.mayHaveExpired = true
    await this.#queue.enforceRetention(this.#below(2) === 0 ? { bytesMax: 800 } : { retentionMs: LEASE_MS })
  }

  async #trim(): Promise<void> {
    while (this.#held.length > 0) await this.#settle(1)
    const logStart = this.#recentOffset()
    await partition.replica.leader().trim(logStart)
    for (const [offset, job] of this.jobs.entries())
      if (offset < logStart && isOpen(job)) job.state = 'unknown'
      else if (
        offset < logStart &&
        (job.mayHaveExpired ?? (job.state === 'completed' && job.result === undefined))
      )
        job.mayBeUnknown = true
  }

  async #seek(): Promise<void> {
    this.#doubtWithheld()
    const target = Math.max(this.#recentOffset(), partition.replica.logStart)
    const clears = this.#below(3) === 0
    await this.#queue.seek(target, clears)
    const isKept = ({ from }: Held): boolean =>
      (from < target || !clears) && this.jobs[from]!.state === 'cancelling'
    for (const held of this.#held)
      if (!isKept(held)) this.#revoked.push({ ...held, attempts: this.jobs[held.from]!.attempts })
    this.#held = this.#held.filter(isKept)
    for (const [offset, job] of this.jobs.entries()) {
      const isReplayed = offset >= target
      if (job.state === 'cancelling' && !(clears && isReplayed)) continue
      if (job.state.startsWith('cancel') && !(clears && isReplayed)) job.state = 'cancelled'
      else if (isReplayed || isOpen(job))
        this.jobs[offset] = { state: isReplayed ? 'waiting' : 'unknown', attempts: 0 }
      // A blocked message is skipped together with the other messages that its list spans.
      else if (this.#hasLists && job.state === 'completed' && job.result === undefined)
        job.mayBeUnknown = true
    }
  }

  /** A snapshot and the database must both reproduce the state. */
  async #reload(): Promise<void> {
    this.#doubtWithheld()
    const snapshot = partition.replica.committed.consumerSnapshot()
    const copy = new PartitionState(await decodePartitionState(await encodePartitionState(snapshot)))
    await this.#queue.restart()
    const stored = ({ cursors }: typeof snapshot): unknown =>
      cursors.map(({ cursor, knownFrom, outcomeLog, outcomes, leases = [] }) => ({
        cursor,
        knownFrom,
        outcomeLog,
        outcomes,
        leases,
      }))
    for (const state of [copy, partition.replica.committed])
      expect(stored(state.consumerSnapshot())).toEqual(stored(snapshot))
  }

  #isAhead(offset: number): boolean {
    return offset >= partition.replica.consumers.leases(this.#queue.consumerId).cursor
  }

  #recentOffset(): number {
    return this.jobs.length - 1 - this.#below(Math.min(this.jobs.length, 20))
  }

  #below(end: number): number {
    return this.#random.below(end)
  }
}

function drawOptions(random: SeededRandom): JobOptions {
  const deliveriesMax = [1, 3][random.below(3)]
  return {
    priority: PRIORITIES[random.below(PRIORITIES.length)],
    ...(deliveriesMax !== undefined && { deliveriesMax }),
  }
}

const ORDERS = ['any', 'key', 'partition', 'time', 'fair'] as const
const SEEDS = [1, 2]
const RUNS: readonly Run[] = [
  ...ORDERS.flatMap((order): Run[] => [
    ...SEEDS.map((seed) => ({ order, seed })),
    { order, seed: 3, hasOptions: true },
    { order, seed: 4, hasOptions: true, stallsMax: 1 },
    { order, seed: 6, hasOptions: true, discards: true },
  ]),
  { order: 'any', seed: 5, hasOptions: true, stallsMax: 0 },
]

test.each(RUNS)(
  'with %j, every status and count matches the model, and no finished job is delivered',
  async (run) => {
    const model = new Model(run)
    const stepCount = run.hasOptions === true && run.order !== 'any' ? 150 : 300
    for (let step = 0; step < stepCount; step++) {
      await model.step()
      await model.check()
    }
    await model.drain()
    await model.check()
    expect(model.jobs.filter(isOpen)).toEqual([])
  },
)
