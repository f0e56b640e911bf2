/** Random consumers against a coordinator that loses requests and responses, fails over, and has outdated metadata. */
import { expect, test } from '@jest/globals'
import { SeededRandom } from '@sluice/foundation'
import { ErrorCode } from '@sluice/kafka-protocol'
import { ASSIGNORS, type ConsumerHeartbeat, type HeartbeatResult, type MemberClaim } from '../../src/index.js'
import { SimulatedCoordinator } from '../simulated-coordinator.js'

const SESSION_MS = 3000
const NAMES = ['a', 'b', 'c']

interface Consumer {
  memberId: string
  readonly instanceId: string | null
  topics: string[]
  epoch: number
  /** Partitions as `topicId/index`. A consumer starts them at once, but takes its time to revoke them. */
  consuming: string[]
  assigned: string[]
  /** What the coordinator is known to have received, so that the next heartbeat can omit it. */
  reported: string
  /** Like librdkafka, it stops consuming when its session may have expired. */
  expiresAt: number
  silentUntil: number
  isWaiting: boolean
}

const keyOf = (name: string) => ({ topicId: name.split('/')[0]!, partition: Number(name.split('/')[1]) })

class Model {
  readonly violations: string[] = []
  readonly counts = { starts: 0, fenced: 0, acceptedCommits: 0, rejectedCommits: 0 }
  readonly topics = new Map(NAMES.map((name) => [name, { id: name, count: 3 }]))
  readonly consumers = Array.from({ length: 5 }, (_, i): Consumer => ({
    memberId: `m${i}`,
    instanceId: i < 2 ? `host${i}` : null,
    topics: NAMES,
    epoch: 0,
    consuming: [],
    assigned: [],
    reported: '',
    expiresAt: 0,
    silentUntil: 0,
    isWaiting: false,
  }))
  readonly coordinator: SimulatedCoordinator
  readonly #random: SeededRandom
  /** A number that changes whenever any consumer starts the partition. */
  readonly #tenures = new Map<string, number>()
  readonly #delayed: (() => void)[] = []
  #hasFaults = true
  #turnCount = 0
  #unknownTopic: string | undefined

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    this.coordinator = new SimulatedCoordinator(
      { consumerSessionTimeoutMs: SESSION_MS },
      {
        topicIdOf: (name) => (name === this.#unknownTopic ? undefined : this.topics.get(name)!.id),
        partitionCountOf: (name) => this.topics.get(name)!.count,
        isDeleted: (topicId) => this.topics.get(topicId[0]!)!.id !== topicId,
      },
    )
  }

  heal(): void {
    this.#hasFaults = false
  }

  step(): void {
    const { coordinator } = this
    const random = this.#random
    coordinator.now += random.below(100)
    for (const consumer of this.consumers)
      if (consumer.epoch > 0 && coordinator.now >= consumer.expiresAt) this.#reset(consumer)
    this.#disturb()
    coordinator.table.followTopics()
    coordinator.table.tick()
    // A random order is a fault too, because it can starve a consumer until its session expires.
    const turn = this.#hasFaults ? random.below(this.consumers.length) : this.#turnCount++
    const consumer = this.consumers[turn % this.consumers.length]!
    if (!consumer.isWaiting && coordinator.now >= consumer.silentUntil) this.#act(consumer)
    if (this.#delayed.length > 10) this.#delayed.splice(random.below(10), 1)[0]!()
    coordinator.commit(random.below(8))
  }

  #fault(oneIn: number): boolean {
    return this.#hasFaults && this.#random.below(oneIn) === 0
  }

  #disturb(): void {
    const name = NAMES[this.#random.below(NAMES.length)]!
    if (this.#random.below(10) === 0) this.#unknownTopic = undefined
    if (this.#fault(150)) this.topics.get(name)!.count++
    if (this.#fault(300)) this.topics.set(name, { id: `${name}${this.coordinator.now}`, count: 2 })
    if (this.#fault(50)) this.coordinator.rewrite()
    if (!this.#fault(70)) return
    if (this.#fault(2)) this.#unknownTopic = name
    this.coordinator.failOver(this.#random.below(4))
  }

  #act(consumer: Consumer): void {
    if (!this.#fault(2)) consumer.consuming = consumer.assigned
    if (this.#fault(30)) consumer.topics = NAMES.filter(() => !this.#fault(3))
    if (this.#fault(50)) consumer.silentUntil = this.coordinator.now + this.#random.below(2 * SESSION_MS)
    if (this.#fault(40)) {
      this.#reset(consumer)
      if (!this.#fault(3))
        this.#deliver({ ...this.#request(consumer), epoch: consumer.instanceId === null ? -1 : -2 })
      consumer.memberId += '+'
    }
    const name = consumer.consuming.at(-1)
    if (name !== undefined && this.#fault(2))
      this.#commitLater({ ...consumer, generation: consumer.epoch }, name)
    this.#heartbeat(consumer)
  }

  #heartbeat(consumer: Consumer): void {
    const state = JSON.stringify([consumer.topics, consumer.consuming])
    const request = {
      ...this.#request(consumer),
      ...(state === consumer.reported && { changes: {}, owned: null }),
    }
    const expiresAt = this.coordinator.now + SESSION_MS
    consumer.reported = ''
    if (this.#fault(10)) {
      if (request.epoch > 0) this.#delayed.push(() => void this.#deliver({ ...request, changes: {} }))
      return
    }
    const result = this.#deliver(request)
    consumer.isWaiting = true
    this.coordinator.hold((isCommitted) => {
      consumer.isWaiting = false
      if (
        !isCommitted ||
        this.#fault(6) ||
        consumer.epoch !== request.epoch ||
        this.coordinator.now >= expiresAt
      )
        return
      consumer.reported = state
      consumer.expiresAt = expiresAt
      this.#apply(consumer, result)
    })
  }

  #apply(consumer: Consumer, { errorCode, memberEpoch, assignment }: HeartbeatResult): void {
    if (errorCode !== ErrorCode.NONE) {
      if (errorCode !== ErrorCode.UNRELEASED_INSTANCE_ID)
        this.violations.push(`${consumer.memberId} got the error ${errorCode} in a live session`)
      this.#reset(consumer)
      return
    }
    consumer.epoch = memberEpoch!
    if (assignment === undefined) return
    consumer.assigned = assignment.flatMap(({ topicId, partitions }) =>
      partitions.map((index) => `${topicId}/${index}`),
    )
    for (const name of consumer.assigned.filter((one) => !consumer.consuming.includes(one))) {
      if (this.#exists(name) && this.consumers.some(({ consuming }) => consuming.includes(name)))
        this.violations.push(`${name} has two owners at ${this.coordinator.now}`)
      consumer.consuming = [...consumer.consuming, name]
      this.#tenures.set(name, ++this.counts.starts)
    }
  }

  #commitLater(claim: MemberClaim, name: string): void {
    const tenure = this.#tenures.get(name)
    const offset = { ...keyOf(name), topic: name[0]!, offset: 0, leaderEpoch: -1, metadata: '' }
    this.#delayed.push(() => {
      if (!this.#exists(name)) return
      const isAccepted = this.coordinator.table.offsets.commit('g', claim, [offset])[0] === ErrorCode.NONE
      const isSameTenure = this.#tenures.get(name) === tenure
      this.counts[isAccepted ? 'acceptedCommits' : 'rejectedCommits']++
      if (isAccepted && !isSameTenure) this.violations.push(`a former owner committed ${name}`)
      if (!isAccepted && isSameTenure && this.consumers.some(({ consuming }) => consuming.includes(name)))
        this.violations.push(`the owner could not commit ${name}`)
    })
  }

  #exists(name: string): boolean {
    return this.topics.get(name[0]!)!.id === keyOf(name).topicId
  }

  #request({ memberId, instanceId, epoch, topics, consuming }: Consumer): ConsumerHeartbeat {
    return {
      memberId,
      instanceId,
      epoch,
      clientId: 'test',
      clientHost: '127.0.0.1',
      changes: {
        namedTopics: topics,
        rebalanceTimeoutMs: 3_600_000,
        assignor: ASSIGNORS[memberId.length % 2]!,
      },
      owned: consuming.map(keyOf).map(({ topicId, partition }) => ({ topicId, partitions: [partition] })),
    }
  }

  #deliver(request: ConsumerHeartbeat): HeartbeatResult {
    const result = this.coordinator.table.consumerHeartbeat('g', request)
    if (result.errorCode === ErrorCode.FENCED_MEMBER_EPOCH) this.counts.fenced++
    return result
  }

  #reset(consumer: Consumer): void {
    Object.assign(consumer, { epoch: 0, consuming: [], assigned: [], reported: '' })
  }
}

const SEEDS = Array.from({ length: Number(process.env['CONSUMER_SEEDS'] ?? 20) }, (_, i) => i + 1)

test.each(SEEDS)(
  'seed %i: no partition has two owners, only owners commit, and the group converges',
  (seed) => {
    const model = new Model(seed)
    for (let i = 0; i < 1500; i++) model.step()
    model.heal()
    for (let i = 0; i < 400; i++) model.step()
    expect(model.violations).toEqual([])
    expect(Object.values(model.counts)).not.toContain(0)
    const subscribed = [...model.topics]
      .filter(([name]) => model.consumers.some(({ topics }) => topics.includes(name)))
      .flatMap(([, { id, count }]) => Array.from({ length: count }, (_, index) => `${id}/${index}`))
    expect(model.consumers.flatMap(({ consuming }) => consuming).sort()).toEqual(subscribed.sort())
    expect(model.coordinator.table.describe('g')).toMatchObject({ state: 'Stable', members: { length: 5 } })
  },
)
