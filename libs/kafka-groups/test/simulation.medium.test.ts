import { expect, test } from '@jest/globals'
import { invariant, SeededRandom } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { MemberClaim } from '../src/index.js'
import { type Assignment, type Network, PARTITIONS, SimulatedConsumer } from './simulated-consumer.js'
import { SimulatedCoordinator } from './simulated-coordinator.js'

const GROUP = 'billing'
const STEP_MS = 50

/** One group under crashes, pauses, lost responses and coordinator failovers. It checks the invariants as it runs. */
class World {
  readonly coordinator = new SimulatedCoordinator()
  readonly consumers: SimulatedConsumer[]
  /** The number of requests that the table has not responded to. */
  parkedCount = 0
  acknowledgedCount = 0
  isFaulty = true
  readonly #random: SeededRandom
  readonly #network = this.#openNetwork()
  readonly #pausedUntil = new Map<SimulatedConsumer, number>()
  /** Crashed consumers that still send requests. */
  #zombies: SimulatedConsumer[] = []
  #deliveries: { readonly at: number; readonly deliver: () => void }[] = []
  readonly #authors = new Map<number, string>()
  /** The newest generation whose assignment a member has received. */
  #generation = 0
  /** The newest member id that each static member has received. Ids end in a rising number. */
  readonly #instances = new Map<string, number>()
  readonly #acknowledged = new Map<number, number>()
  #nextOffset = 0

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    this.consumers = Array.from({ length: 2 + this.#random.below(4) }, (_, i) => {
      const instanceId = this.#random.below(3) === 0 ? `instance-${i}` : null
      return new SimulatedConsumer(this.#network, { instanceId, isCooperative: seed % 2 === 0 })
    })
  }

  run(stepCount: number): void {
    for (let i = 0; i < stepCount; i++) this.#step()
  }

  failOver(): void {
    this.coordinator.failOver(this.#random.below(4))
    for (const [partition, offset] of this.#acknowledged) {
      const stored = this.coordinator.table.stored.offset(GROUP, { topicId: 'id', partition })
      invariant((stored?.offset ?? -1) >= offset, 'an acknowledged commit survives a failover')
    }
  }

  #step(): void {
    const { coordinator } = this
    const random = this.#random
    const now = (coordinator.now += STEP_MS)
    if (this.isFaulty) this.#injectFault()
    else this.#zombies = []
    for (const [i, consumer] of this.consumers.entries()) if (consumer.isFenced) this.#restart(i)
    for (const consumer of [...this.consumers, ...this.#zombies])
      if (now >= (this.#pausedUntil.get(consumer) ?? 0)) consumer.step(random.below(2) === 0)
    const due = this.#deliveries.filter(({ at }) => at <= now)
    this.#deliveries = this.#deliveries.filter(({ at }) => at > now)
    for (const { deliver } of due) deliver()
    coordinator.table.tick()
    coordinator.commit(this.isFaulty ? random.below(8) : Infinity)
  }

  #injectFault(): void {
    const random = this.#random
    const i = random.below(this.consumers.length)
    const victim = this.consumers[i]!
    const fault = random.below(200)
    if (fault < 4) this.failOver()
    else if (fault < 7) this.coordinator.rewrite()
    else if (fault === 7) this.#pausedUntil.set(victim, this.coordinator.now + random.below(5000))
    else if (fault < 11) {
      if (fault === 8) this.coordinator.table.leave(GROUP, [victim.claim])
      if (fault === 9) this.#zombies = [victim]
      this.#restart(i)
    }
  }

  #restart(i: number): void {
    this.consumers[i] = new SimulatedConsumer(this.#network, this.consumers[i]!.options)
  }

  #openNetwork(): Network {
    const lost = { errorCode: ErrorCode.NOT_COORDINATOR }
    return {
      join: (request, respond) =>
        this.#send(() => {
          this.parkedCount++
          this.coordinator.table.join(GROUP, request, (result) => {
            this.parkedCount--
            const { instanceId } = request.member
            this.#whenCommitted(respond, [result, { ...result, ...lost }], () => {
              if (result.errorCode === ErrorCode.NONE && instanceId !== null)
                this.#instances.set(instanceId, serialOf(result.memberId))
            })
          })
        }),
      sync: (request, respond) =>
        this.#send(() => {
          this.parkedCount++
          this.coordinator.table.sync(GROUP, request, (result) => {
            this.parkedCount--
            this.#whenCommitted(respond, [result, { ...result, ...lost }], () => {
              if (result.errorCode === ErrorCode.NONE) this.#checkAssignment(request, result.assignment)
            })
          })
        }),
      heartbeat: (claim, respond) =>
        this.#send(() => {
          const errorCode = this.coordinator.table.heartbeat(GROUP, claim)
          this.#send(() => respond(errorCode))
        }),
      commit: (claim, partitions, respond) =>
        this.#send(() => {
          const offset = this.#nextOffset++
          const fields = { topicId: 'id', topic: 'orders', offset, leaderEpoch: 1, metadata: '' }
          const offsets = partitions.map((partition) => ({ ...fields, partition }))
          const errorCode = this.coordinator.table.offsets.commit(GROUP, claim, offsets)[0]!
          if (errorCode === ErrorCode.NONE) this.#checkNotFenced(claim)
          this.#whenCommitted(respond, [errorCode, lost.errorCode], () => {
            if (errorCode !== ErrorCode.NONE) return
            this.acknowledgedCount++
            for (const partition of partitions) this.#acknowledged.set(partition, offset)
          })
        }),
    }
  }

  #checkAssignment({ generation }: MemberClaim, assignment: string): void {
    const { author } = JSON.parse(assignment) as Assignment
    invariant((this.#authors.get(generation) ?? author) === author, 'a generation has one assignment')
    invariant(generation >= this.#generation, 'assignments are released in the order of their generations')
    this.#authors.set(generation, author)
    this.#generation = generation
  }

  #checkNotFenced({ generation, memberId, instanceId }: MemberClaim): void {
    invariant(generation >= this.#generation, 'a member of an earlier generation cannot commit')
    const newest = instanceId === null ? 0 : (this.#instances.get(instanceId) ?? 0)
    invariant(serialOf(memberId) >= newest, 'a replaced static member cannot commit')
  }

  #whenCommitted<T>(respond: (result: T) => void, [result, failure]: [T, T], released: () => void): void {
    this.coordinator.hold((isCommitted) => {
      if (isCommitted) released()
      const isLost = !isCommitted || (this.isFaulty && this.#random.below(30) === 0)
      this.#send(() => respond(isLost ? failure : result))
    })
  }

  #send(deliver: () => void): void {
    const isSlow = this.isFaulty && this.#random.below(100) === 0
    this.#deliveries.push({ at: this.coordinator.now + this.#random.below(isSlow ? 4000 : 100), deliver })
  }
}

function serialOf(memberId: string): number {
  return Number(memberId.split('-').at(-1))
}

const SEEDS = Array.from({ length: 60 }, (_, i) => i + 1)

test.each(SEEDS)('seed %i: a group is safe under faults, and converges after them', (seed) => {
  const world = new World(seed)
  world.run(1200)
  world.isFaulty = false
  world.run(400)

  const described = world.coordinator.table.describe(GROUP)!
  expect(described.state).toBe('Stable')
  expect(described.members.map(({ memberId }) => memberId).sort()).toEqual(
    world.consumers.map(({ claim }) => claim.memberId).sort(),
  )
  expect(world.consumers.filter(({ isSettled }) => !isSettled)).toEqual([])
  expect(world.consumers.flatMap(({ owned }) => owned).sort()).toEqual(PARTITIONS)
  expect(world.parkedCount).toBe(0)

  // A failover of a stable group causes no rebalance, and commits continue.
  const { acknowledgedCount } = world
  world.failOver()
  world.run(100)
  expect(world.coordinator.table.describe(GROUP)).toEqual(described)
  expect(world.acknowledgedCount).toBeGreaterThan(acknowledgedCount)
})
