import { checkDerived } from '@sluice/foundation'
import type { TableEnvironment } from '../table-environment.js'
import { assign, type AssignableTopic, type Assignor, selectAssignor } from './assignors.js'
import { type ConsumerMember, type ConsumerProfile, hasReached, topicsOf } from './consumer-member.js'
import type { TopicPartitions } from './partition-set.js'

type Environment = Pick<TableEnvironment, 'now' | 'topicIdOf' | 'partitionCountOf'>

interface Subscription {
  memberCount: number
  /** `undefined` while the topic does not exist. */
  topic: AssignableTopic | undefined
}

/** A group's assignor pauses for a millisecond for this many partitions and subscriptions, which bounds its CPU time. */
const WORK_PER_MS = 20
/** The approximate memory for assigning a topic, and each of its partitions. */
const TOPIC_BYTES = 256
const PARTITION_BYTES = 32

/**
 * The assignment that a group's members converge to. It is not stored: the assignors are sticky, so the next coordinator
 * derives it from the partitions that the members own.
 */
export class TargetAssignment {
  readonly #environment: Environment
  readonly #members: () => readonly ConsumerMember[]
  readonly #subscriptions = new Map<string, Subscription>()
  readonly #topics = new Set<string>()
  readonly #targets = new Map<string, readonly TopicPartitions[]>()
  readonly #reconciling = new Set<string>()
  #isOutdated = false
  #pausedUntil = -Infinity
  #sizeBytes = 0

  constructor(environment: Environment, members: () => readonly ConsumerMember[]) {
    this.#environment = environment
    this.#members = members
  }

  get state(): 'Assigning' | 'Reconciling' | 'Stable' {
    if (this.#isOutdated) return 'Assigning'
    return this.#reconciling.size > 0 ? 'Reconciling' : 'Stable'
  }

  get assignor(): Assignor {
    return selectAssignor(this.#members().map(({ profile }) => profile.assignor))
  }

  get topics(): ReadonlySet<string> {
    return this.#topics
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Returns how much `sizeBytes` would grow with a subscription. */
  growthBytes(topics: readonly string[]): number {
    return topics.reduce(
      (sum, name) => sum + (this.#topics.has(name) ? 0 : topicBytes(this.#lookUp(name))),
      0,
    )
  }

  /** Until the assignor has seen a member's subscription, its target is what it has. */
  of({ profile, assigned }: ConsumerMember): readonly TopicPartitions[] {
    return this.#targets.get(profile.memberId) ?? assigned
  }

  isReachedBy(memberId: string): boolean {
    return this.#targets.has(memberId) && !this.#reconciling.has(memberId)
  }

  subscribe(profile: ConsumerProfile): void {
    this.#isOutdated = true
    for (const name of topicsOf(profile)) {
      const subscription = this.#subscriptions.get(name) ?? { memberCount: 0, topic: this.#lookUp(name) }
      if (subscription.memberCount++ > 0) continue
      this.#subscriptions.set(name, subscription)
      this.#topics.add(name)
      this.#sizeBytes += topicBytes(subscription.topic)
    }
  }

  unsubscribe(profile: ConsumerProfile): void {
    this.#isOutdated = true
    this.#targets.delete(profile.memberId)
    this.#reconciling.delete(profile.memberId)
    for (const name of topicsOf(profile)) {
      const subscription = this.#subscriptions.get(name)!
      if (--subscription.memberCount > 0) continue
      this.#subscriptions.delete(name)
      this.#topics.delete(name)
      this.#sizeBytes -= topicBytes(subscription.topic)
    }
  }

  /** Call it after each change of a member's partitions. */
  noteProgress(member: ConsumerMember): void {
    if (hasReached(member, this.of(member))) this.#reconciling.delete(member.profile.memberId)
    else this.#reconciling.add(member.profile.memberId)
  }

  followTopics(): void {
    for (const [name, subscription] of this.#subscriptions) {
      const known = subscription.topic
      const topic = this.#lookUp(name)
      if (topic?.topicId === known?.topicId && topic?.partitionCount === known?.partitionCount) continue
      this.#sizeBytes += topicBytes(topic) - topicBytes(known)
      subscription.topic = topic
      this.#isOutdated = true
    }
  }

  updateIfDue(): void {
    const now = this.#environment.now()
    if (!this.#isOutdated || now < this.#pausedUntil) return
    const members = this.#members()
    const topics = new Map<string, AssignableTopic>()
    let work = members.length
    for (const [name, { topic, memberCount }] of this.#subscriptions) {
      if (topic !== undefined) topics.set(name, topic)
      work += memberCount + (topic?.partitionCount ?? 0)
    }
    const subscribers = members.map((member) => ({
      topics: topicsOf(member.profile),
      previous: member.assigned,
    }))
    const targets = assign(this.assignor, subscribers, topics)
    for (const [i, member] of members.entries()) {
      this.#targets.set(member.profile.memberId, targets[i]!)
      this.noteProgress(member)
    }
    this.#isOutdated = false
    this.#pausedUntil = now + Math.floor(work / WORK_PER_MS)
  }

  checkConsistency(): void {
    const members = this.#members()
    const subscriptions = new Map<string, Subscription>()
    for (const name of members.flatMap(({ profile }) => topicsOf(profile))) {
      const memberCount = (subscriptions.get(name)?.memberCount ?? 0) + 1
      subscriptions.set(name, { memberCount, topic: this.#subscriptions.get(name)?.topic })
    }
    const sizeBytes = [...subscriptions.values()].reduce((sum, { topic }) => sum + topicBytes(topic), 0)
    const reconciling = members.filter((member) => !hasReached(member, this.of(member)))
    checkDerived(
      "a group's subscriptions",
      [this.#subscriptions, this.#topics, this.#sizeBytes],
      [subscriptions, new Set(subscriptions.keys()), sizeBytes],
    )
    checkDerived(
      'the reconciling members',
      this.#reconciling,
      new Set(reconciling.map(({ profile }) => profile.memberId)),
    )
  }

  #lookUp(name: string): AssignableTopic | undefined {
    const topicId = this.#environment.topicIdOf(name)
    return topicId === undefined
      ? undefined
      : { topicId, partitionCount: this.#environment.partitionCountOf(name) }
  }
}

function topicBytes(topic: AssignableTopic | undefined): number {
  return TOPIC_BYTES + PARTITION_BYTES * (topic?.partitionCount ?? 0)
}
