import assert from 'node:assert/strict'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import type { JobReport } from '@sluice/contracts'
import type { LeaseOrder } from '@sluice/domain'
import { SeededRandom } from '@sluice/foundation'
import { PartitionState } from '@sluice/partition'
import { decodePartitionState, encodePartitionState } from '../../src/copying/partition-snapshot.js'
import { SingleReplica } from '../single-replica.js'
import { ACK, type Held, JobQueue, LEASE_MS } from './job-queue.js'

interface Job {
  state: JobReport['state']
  attempts: number
  result?: string
  /** The partition may have forgotten how the job ended. */
  mayBeUnknown?: boolean
  /** Only its message may still identify this cancelled job. */
  mayHaveExpired?: boolean
  /** Its cancellation has reinstated a lease that a seek had ended. */
  isReinstated?: boolean
  /** How its failure has ended. */
  ending?: 'discarded' | 'dropped'
}

const isOpen = ({ state }: Job): boolean => !['completed', 'failed', 'cancelled', 'unknown'].includes(state)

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
  readonly #isKeyed: boolean
  #held: Held[] = []
  /** The leases that seeks have ended, and that have not expired. */
  #revoked: (Held & { readonly attempts: number })[] = []

  constructor(order: LeaseOrder, seed: number) {
    this.#queue = new JobQueue(partition, order)
    this.#isKeyed = order === 'key' || order === 'fair'
    this.#random = new SeededRandom(seed)
  }

  step(): Promise<void> {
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
    for (const { offset, state, result, attempts, worker } of await this.#queue.statuses()) {
      const job = this.jobs[offset]!
      if (state === 'unknown' && job.mayBeUnknown === true && job.ending === undefined)
        this.jobs[offset] = { state, attempts: 0 }
      else assert.deepEqual({ offset, state, result }, { offset, state: job.state, result: job.result })
      if (isOpen(job) || state === 'failed') assert.equal(attempts, job.attempts)
      if (job.ending !== undefined)
        assert.deepEqual(await this.#queue.resolve('redrive', offset), [job.ending])
      if (state === 'active') assert.equal(worker, 'mill')
    }
    assert.equal(
      partition.replica.consumers.countUnread(this.#queue.consumerId),
      this.jobs.filter(isOpen).length,
    )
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
    await this.#queue.publish(keys.join(''))
  }

  async #lease(): Promise<void> {
    for (const held of await this.#queue.lease(1 + this.#below(4))) {
      const job = this.jobs[held.from]!
      assert.match(job.state, /waiting|retrying/)
      if (held.isDead) await this.#deadLetter([held])
      else {
        this.jobs[held.from] = { state: 'active', attempts: job.attempts + 1 }
        this.#held.push(held)
      }
    }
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
      const acking = job.result === undefined ? queue.settle(ACK, held) : queue.complete(held, job.result)
      assert.equal(await acking, !isReplayed)
      if (!isReplayed) job.state = 'completed'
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
      if (isCancelling) this.#endCancelled(offset)
      else job.state = job.attempts === 0 ? 'waiting' : 'retrying'
      if (kind === 'reject') await this.#deadLetter(await queue.leaseDead())
    }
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
    const { state } = this.jobs[offset]!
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
    for (const { from } of this.#held.splice(0))
      this.jobs[from]!.state = this.jobs[from]!.state === 'cancelling' ? 'cancelled' : 'retrying'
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
      // A blocked message is skipped together with the other keys' messages around it.
      else if (this.#isKeyed && job.state === 'completed' && job.result === undefined) job.mayBeUnknown = true
    }
  }

  /** A snapshot and the database must both reproduce the state. */
  async #reload(): Promise<void> {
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

const ORDERS = ['any', 'key', 'partition', 'time', 'fair'] as const
const SEEDS = [1, 2]

test.each(ORDERS.flatMap((order) => SEEDS.map((seed) => [order, seed] as const)))(
  'in order %s with seed %i, every status matches the model, and no finished job is delivered',
  async (order, seed) => {
    const model = new Model(order, seed)
    for (let step = 0; step < 300; step++) {
      await model.step()
      await model.check()
    }
    await model.drain()
    await model.check()
    expect(model.jobs.filter(isOpen)).toEqual([])
  },
)
