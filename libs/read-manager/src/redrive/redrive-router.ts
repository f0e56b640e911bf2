import type { RedriveRequest } from '@sluice/contracts'
import { BrokerError, type ErrorCode, type GroupId } from '@sluice/domain'
import { DELIVERY_STATES_LEVEL, type PartitionInfo } from '@sluice/metadata'
import { recordsOf } from '../consume/fetched-records.js'
import type { Origin } from '../leases/dead-letter-headers.js'
import { type Letter, openPartition } from './dead-letter-log.js'
import type { CheckOrigin, RedriveParts } from './redrive-parts.js'

/** The original of a dead letter, for a consumer that still exists. */
export interface Original extends Origin {
  readonly groupId: GroupId
}

/** The action that a redrive takes for a dead letter. */
export type Route = { readonly letter: Letter } & (
  | { readonly kind: 'reopen'; readonly original: Original }
  | { readonly kind: 'republish'; readonly target: PartitionInfo }
  /** The reason is lazy, because only the first is reported and an error with its stack is costly. */
  | { readonly kind: 'skip'; readonly reason: () => BrokerError }
)

const REPUBLISH_HINT = 'Discard it, or redrive it to the whole topic with "to": "topic".'

/** Decides where the dead letters of one request go. It changes nothing. */
export class RedriveRouter {
  readonly #parts: RedriveParts
  readonly #checkOrigin: CheckOrigin
  /** The feature level allows requests to the partition that a dead letter came from. */
  readonly #canResolve: boolean
  readonly #isToTopic: boolean
  readonly #denials = new Map<string, BrokerError | undefined>()
  readonly #logStarts = new Map<GroupId, number>()

  /** @throws BrokerError UNSUPPORTED_VERSION */
  constructor(parts: RedriveParts, checkOrigin: CheckOrigin, to?: RedriveRequest['to']) {
    this.#parts = parts
    this.#checkOrigin = checkOrigin
    this.#canResolve = parts.metadata.state.settings.featureLevel >= DELIVERY_STATES_LEVEL
    this.#isToTopic = to === 'topic' || !this.#canResolve
    if (to === 'group' && !this.#canResolve)
      throw new BrokerError(
        'UNSUPPORTED_VERSION',
        `A redrive to one group requires feature level ${DELIVERY_STATES_LEVEL}. Raise the level.`,
        { field: 'to', outcome: 'no' },
      )
  }

  async routeOf(letter: Letter): Promise<Route> {
    const rejection = this.rejectionOf(letter)
    if (rejection !== undefined) return { letter, kind: 'skip', reason: rejection }
    const origin = letter.origin!
    if (this.#isToTopic) return this.#republish(letter, origin)
    const original = this.originalOf(letter)
    if (original !== undefined && (await this.#isStored(original)))
      return { letter, kind: 'reopen', original }
    return this.routeWithoutOriginal(letter)
  }

  /** Returns the reason why the caller may neither redrive nor discard the message, if there is one. */
  rejectionOf(letter: Letter): (() => BrokerError) | undefined {
    const { origin, partition } = letter
    if (origin === undefined)
      return () => problem(letter, 'INVALID_REQUEST', 'is not a dead letter that Sluice wrote.')
    // Version 0.3.0 allowed this. Removing dead letters from such a topic would delete its other messages too.
    if (origin.topic === partition.topic)
      return () =>
        problem(
          letter,
          'INVALID_REQUEST',
          'is in the topic that it came from. Give its group another dead-letter topic.',
        )
    const denial = this.#denialOf(origin.topic)
    return denial === undefined ? undefined : () => denial
  }

  /**
   * Returns the original of a dead letter if its consumer still exists. Consumer ids are never reused, and consumers
   * are deleted with their topic, so this proves that the offset belongs to this topic and not to an earlier one of the
   * same name.
   */
  originalOf({ origin }: Letter): Original | undefined {
    const { state } = this.#parts.metadata
    if (
      origin === undefined ||
      !this.#canResolve ||
      state.consumer(origin.consumerId)?.topic !== origin.topic
    )
      return undefined
    const partition = state.partition(origin.topic, origin.number)
    return partition === undefined ? undefined : { ...origin, groupId: partition.groupId }
  }

  /** A message whose original or consumer is deleted is republished only when no other consumer would receive it. */
  routeWithoutOriginal(letter: Letter): Route {
    const origin = letter.origin!
    const route = this.#republish(letter, origin)
    const consumers = this.#parts.metadata.state.consumersOf(origin.topic)
    const hasConsumer = consumers.has(origin.consumerId)
    if (route.kind === 'skip' || consumers.size === (hasConsumer ? 1 : 0)) return route
    const deleted = hasConsumer ? 'original message' : `consumer ${origin.consumerId}`
    const text = `has lost its ${deleted}, and a copy would reach other consumers of ${origin.topic}. ${REPUBLISH_HINT}`
    return skip(letter, hasConsumer ? 'OFFSET_OUT_OF_RANGE' : 'CONSUMER_NOT_FOUND', text)
  }

  #republish(letter: Letter, origin: Origin): Route {
    const topic = this.#parts.metadata.state.topic(origin.topic)
    if (topic === undefined)
      return skip(letter, 'TOPIC_NOT_FOUND', `came from topic ${origin.topic}, which does not exist.`)
    // A check for a newer value would race with producers, so no copy of a key is safe.
    if (topic.settings.retentionByKey === true && letter.record.key !== null)
      return skip(
        letter,
        'INVALID_REQUEST',
        `cannot be republished to the compacted topic ${topic.name}, where it could replace a newer value of its key.`,
      )
    return { letter, kind: 'republish', target: openPartition(topic, origin.number) }
  }

  async #isStored({ topic, groupId, offset }: Original): Promise<boolean> {
    const { partitions, metadata } = this.#parts
    const logStart =
      this.#logStarts.get(groupId) ?? (await partitions.offsets(groupId, 0, this.#parts)).logStart
    this.#logStarts.set(groupId, logStart)
    if (offset < logStart) return false
    if (metadata.state.topic(topic)?.settings.retentionByKey !== true) return true
    const response = await partitions.read(groupId, { offset, messagesMax: 1, bytesMax: 1 }, this.#parts)
    return recordsOf(response)[0]?.offset === offset
  }

  #denialOf(topic: string): BrokerError | undefined {
    if (this.#denials.has(topic)) return this.#denials.get(topic)
    try {
      this.#checkOrigin(topic)
      this.#denials.set(topic, undefined)
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error
      this.#denials.set(topic, error)
    }
    return this.#denials.get(topic)
  }
}

/** @param text continues a sentence whose subject is the message */
export function skip(letter: Letter, code: ErrorCode, text: string): Route {
  return { letter, kind: 'skip', reason: () => problem(letter, code, text) }
}

function problem({ record, partition }: Letter, code: ErrorCode, text: string): BrokerError {
  return new BrokerError(code, `The message ${record.offset} of ${partition.name} ${text}`, {
    field: 'topic',
    outcome: 'no',
  })
}
