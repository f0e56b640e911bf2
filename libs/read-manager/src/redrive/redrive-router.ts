import type { RedriveRequest } from '@sluice/contracts'
import { BrokerError, type ErrorCode, FilterMatcher, type GroupId, type Origin } from '@sluice/domain'
import { type ConsumerInfo, ownersOf, type PartitionInfo } from '@sluice/metadata'
import { recordsOf } from '../consume/fetched-records.js'
import { leftBehindReason } from '../jobs/left-behind.js'
import { type Letter, openPartition } from './dead-letter-log.js'
import type { CheckOrigin, RedriveParts } from './redrive-parts.js'
import { wrongTopicHint } from './wrong-topic-hint.js'

/** The position of a dead letter's original message in its source partition, for a consumer that still exists. */
export interface Original extends Origin {
  readonly raftGroupId: GroupId
  readonly timestamp: number | undefined
}

/**
 * The action that a redrive takes for a dead letter: make the original message available to its consumer again
 * (`reopen`), publish a copy to the original topic (`republish`), only remove the dead letter because it or its job was
 * discarded or deleted (`remove`), or keep it in the dead-letter topic (`skip`).
 */
export type Route = { readonly letter: Letter } & (
  | { readonly kind: 'reopen'; readonly original: Original }
  | { readonly kind: 'republish'; readonly target: PartitionInfo }
  | { readonly kind: 'remove' }
  /** `reason` builds the error on demand, because only the first is reported, and capturing a stack is costly. */
  | { readonly kind: 'skip'; readonly reason: () => BrokerError }
)

const REPUBLISH_HINT = 'Discard it, or redrive it to the whole topic with "to": "topic".'

/** Chooses the route of each dead letter, without changing any data. */
export class RedriveRouter {
  readonly #parts: RedriveParts
  readonly #checkOrigin: CheckOrigin
  readonly #isToTopic: boolean
  readonly #denials = new Map<string, BrokerError | undefined>()
  readonly #logStarts = new Map<GroupId, number>()

  constructor(parts: RedriveParts, checkOrigin: CheckOrigin, to?: RedriveRequest['to']) {
    this.#parts = parts
    this.#checkOrigin = checkOrigin
    this.#isToTopic = to === 'topic'
  }

  async routeOf(letter: Letter): Promise<Route> {
    const rejection = this.rejectionOf(letter)
    if (rejection !== undefined) return { letter, kind: 'skip', reason: rejection }
    const origin = letter.origin!
    if (this.#isToTopic) return this.#republish(letter, origin)
    const original = this.originalOf(letter)
    const { state } = this.#parts.metadata
    if (original !== undefined && state.successorOf(origin.topic, original.consumerId) !== undefined)
      return skip(letter, 'GROUP_MISMATCH', leftBehindReason(state.consumer(original.consumerId)!))
    if (original !== undefined && (await this.#isStored(original)))
      return { letter, kind: 'reopen', original }
    return this.routeWithoutOriginal(letter)
  }

  /** Returns a builder of the error if the caller may not redrive or discard this dead letter. */
  rejectionOf(letter: Letter): (() => BrokerError) | undefined {
    const { origin, partition } = letter
    if (origin === undefined)
      return () =>
        problem(
          letter,
          'INVALID_REQUEST',
          `is not a dead letter that Sluice wrote.${wrongTopicHint(this.#parts.metadata.state, partition.topic)}`,
        )
    // Version 0.3.0 allowed a topic to be its own dead-letter topic. Such a dead letter is rejected, because removing it
    // would delete the topic's other messages too.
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
   * Returns the position of a dead letter's original message, if the consumer whose job failed, or its successor,
   * exists. Consumer ids are never reused, and consumers are deleted with their topic, so this proves that the offset
   * belongs to this topic and not to an earlier one of the same name.
   */
  originalOf(letter: Letter): Original | undefined {
    const { origin, originalTimestamp } = letter
    const { state } = this.#parts.metadata
    if (origin === undefined) return undefined
    const consumer = this.#ownerOf(letter)
    if (consumer?.topic !== origin.topic) return undefined
    const partition = state.partition(origin.topic, origin.number)
    return partition === undefined
      ? undefined
      : { ...origin, consumerId: consumer.id, raftGroupId: partition.groupId, timestamp: originalTimestamp }
  }

  canRepublish(letter: Letter): boolean {
    return this.#republish(letter, letter.origin!).kind === 'republish'
  }

  /**
   * Returns the route of a dead letter whose original cannot be reopened. It is republished only if no other consumer
   * would receive the copy, and is otherwise skipped.
   */
  routeWithoutOriginal(letter: Letter): Route {
    const origin = letter.origin!
    const route = this.#republish(letter, origin)
    const consumers = this.#parts.metadata.state.consumersOf(origin.topic)
    const hasConsumer = consumers.has(origin.consumerId)
    if (route.kind === 'skip' || consumers.size === (hasConsumer ? 1 : 0)) return route
    const deleted = hasConsumer ? 'original message' : `consumer ${origin.consumerId}`
    const group = this.#ownerOf(letter)
    const cause =
      group?.leases?.filter === undefined
        ? `its ${deleted} was deleted`
        : "its original message does not match the group's filter, or was deleted"
    const text = `cannot go back to its group: ${cause}, and a copy would reach other consumers of ${origin.topic}. ${REPUBLISH_HINT}`
    return skip(letter, hasConsumer ? 'OFFSET_OUT_OF_RANGE' : 'CONSUMER_NOT_FOUND', text)
  }

  /**
   * Returns the consumer that has the dead letter's job now. If the group was split, the successors' filters decide.
   * They apply to the dead letter, because it has the key and the headers of its original.
   */
  #ownerOf({ origin, record }: Letter): ConsumerInfo | undefined {
    const { running, replaced } = ownersOf(this.#parts.metadata.state, origin!.topic, origin!.consumerId)
    const owners = [...running, ...replaced]
    if (owners.length <= 1) return owners[0]
    return (
      owners.find(
        ({ leases }) =>
          leases?.filter === undefined || new FilterMatcher(leases.filter).matchesRecord(record),
      ) ?? owners[0]
    )
  }

  #republish(letter: Letter, origin: Origin): Route {
    const topic = this.#parts.metadata.state.topic(origin.topic)
    if (topic === undefined)
      return skip(letter, 'TOPIC_NOT_FOUND', `came from topic ${origin.topic}, which does not exist.`)
    // A message with a key is never republished to a compacted topic. A check for a newer value would race with producers.
    if (topic.settings.retentionByKey === true && letter.record.key !== null)
      return skip(
        letter,
        'INVALID_REQUEST',
        `cannot be republished to the compacted topic ${topic.name}, where it could replace a newer value of its key.`,
      )
    return { letter, kind: 'republish', target: openPartition(topic, origin.number) }
  }

  async #isStored({ topic, raftGroupId, offset }: Original): Promise<boolean> {
    const { partitions, metadata } = this.#parts
    const logStart =
      this.#logStarts.get(raftGroupId) ?? (await partitions.offsets(raftGroupId, 0, this.#parts)).logStart
    this.#logStarts.set(raftGroupId, logStart)
    if (offset < logStart) return false
    if (metadata.state.topic(topic)?.settings.retentionByKey !== true) return true
    const response = await partitions.read(raftGroupId, { offset, messagesMax: 1, bytesMax: 1 }, this.#parts)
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

/** @param text the rest of the error message after "The message at offset 3 of orders.dead.1" */
export function skip(letter: Letter, code: ErrorCode, text: string): Route {
  return { letter, kind: 'skip', reason: () => problem(letter, code, text) }
}

function problem({ record, partition }: Letter, code: ErrorCode, text: string): BrokerError {
  return new BrokerError(code, `The message at offset ${record.offset} of ${partition.name} ${text}`, {
    field: 'topic',
    outcome: 'no',
  })
}
