import type { OutboxClient } from './database/outbox-client.js'
import type { EditQueue } from './publish/edit-queue.js'
import type { EncodedMessage, OutgoingMessage } from './publish/outgoing-message.js'
import type { Messages } from './publish/publish-all.js'
import {
  type DelayOptions,
  type InTransaction,
  joinsTransaction,
  PUBLISH_ALL_OPTIONS,
  PUBLISH_OPTIONS,
  type TransactionOptions,
  type WithJobIds,
} from './publish/publish-options.js'
import type { Publisher } from './publish/publisher.js'
import { removeScheduled } from './publish/schedules.js'
import type { ClusterRequests } from './requests/cluster-requests.js'
import { shown } from './shown.js'
import { checkCancelArgument } from './unknown-options.js'

interface PublishRouterParts {
  readonly publisher: Publisher
  readonly outboxes: OutboxClient
  readonly requests: ClusterRequests
  readonly edits: EditQueue
}

/**
 * Sends each publish or cancellation to the outbox table if it has a transaction, and otherwise to the cluster. `Sluice`
 * documents the methods.
 */
export class PublishRouter {
  readonly #parts: PublishRouterParts

  constructor(parts: PublishRouterParts) {
    this.#parts = parts
  }

  async publish(topic: string, value: unknown, options: DelayOptions | TransactionOptions): Promise<unknown> {
    const { publisher, outboxes } = this.#parts
    const message = publisher.encode(value, options, PUBLISH_OPTIONS)
    // The message is queued before any await, so that messages keep the order of the calls.
    if (!('transaction' in options)) return publisher.producerOf(topic).publish(message)
    return outboxes.write(topic, options, (writer) => writer.publish(message, options))
  }

  async publishAll(
    topic: string,
    messages: Messages,
    options: InTransaction | WithJobIds | undefined,
  ): Promise<number | string[]> {
    const { publisher, outboxes } = this.#parts
    const wantsIds: unknown = (options as Partial<WithJobIds> | null | undefined)?.jobIds ?? false
    if (typeof wantsIds !== 'boolean')
      throw new TypeError(`jobIds must be true or false, not ${shown(wantsIds)}`)
    const jobIds = wantsIds ? [] : undefined
    const encode = (message: OutgoingMessage): EncodedMessage =>
      publisher.encode(message.value, message, PUBLISH_ALL_OPTIONS)
    const count = joinsTransaction(options, 'publishAll()', 'jobIds')
      ? await outboxes.write(topic, options, (writer) => writer.publishAll(messages, encode, jobIds))
      : await publisher.publishAll(topic, messages, { encode, jobIds })
    return jobIds ?? count
  }

  async cancel(topic: string, scheduleId: string, options: InTransaction | undefined): Promise<unknown> {
    const { publisher, outboxes, requests, edits } = this.#parts
    checkCancelArgument('cancel()', options)
    if (joinsTransaction(options, 'cancel()'))
      return outboxes.write(topic, options, (writer) => writer.cancel(scheduleId))
    const after = publisher.flushScheduled(topic, scheduleId)
    return removeScheduled(requests, 'scheduled', { topic, id: scheduleId, after }, edits)
  }
}
