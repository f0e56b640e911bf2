import { topicNotFound } from '@sluice/broker-client'
import type { DeadLetterPosition, DiscardRequest, RedriveRequest } from '@sluice/contracts'
import { BrokerError, requireFeature, type TopicName } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { DeadLetterLog } from './dead-letter-log.js'
import { dropFailures, resolveOriginals } from './redeliver.js'
import type { CheckOrigin, RedriveParts } from './redrive-parts.js'
import { RedriveRouter } from './redrive-router.js'
import { type RedriveCounts, RedriveRun } from './redrive-run.js'
import { wrongTopicHint } from './wrong-topic-hint.js'

interface Left {
  /** The number of messages that are still in the dead-letter topic. */
  readonly left: number
}

interface RedriveResult extends RedriveCounts, Left {
  /** Suggests the dead-letter topic if the request named its empty source topic. Otherwise empty. */
  readonly hint: string
}

export class Redrive {
  readonly #parts: RedriveParts

  constructor(parts: RedriveParts) {
    this.#parts = parts
  }

  /**
   * Redrives the messages of a dead-letter topic, or only counts them in a dry run.
   * @throws BrokerError TOPIC_NOT_FOUND. When there are messages and none can be redriven, nothing changes and the
   * error says why the first cannot.
   */
  async redrive(request: RedriveRequest, checkOrigin: CheckOrigin): Promise<RedriveResult> {
    const { topic, to, group, only, isDryRun } = request
    const partitions = await this.#currentPartitions(topic)
    const { featureLevel } = this.#parts.metadata.state.settings
    if (group !== undefined)
      requireFeature(featureLevel, 'erasedRuns', "Selecting a group's dead letters", { field: 'group' })
    const run = new RedriveRun(this.#parts, request, new RedriveRouter(this.#parts, checkOrigin, to))
    if (only !== undefined) await run.moveOne(await this.#logAt(partitions, only), only.offset)
    else if (isDryRun) await run.preview(await this.#logsOf(topic))
    else if (group === undefined) await run.moveAll(await this.#logsOf(topic))
    else await run.moveSelected(await this.#logsOf(topic))
    if (group !== undefined) run.checkSelection(group)
    const left = await this.#count(topic)
    const hint = run.counts.moved + left === 0 ? wrongTopicHint(this.#parts.metadata.state, topic) : ''
    return { ...run.counts, left, hint }
  }

  /** Unblocks the original's key or partition, removes the dead letter, and then ends the job's failure. */
  async discard(request: DiscardRequest, checkOrigin: CheckOrigin): Promise<Left> {
    const log = await this.#logAt(await this.#currentPartitions(request.topic), request)
    const { letter, remove } = await log.find(request.offset)
    const router = new RedriveRouter(this.#parts, checkOrigin)
    const rejection = router.rejectionOf(letter)
    if (rejection !== undefined) throw rejection()
    const original = router.originalOf(letter)
    const originals = original === undefined ? [] : [original]
    await resolveOriginals(this.#parts, 'unblock', originals)
    await remove()
    await dropFailures(this.#parts, originals)
    return { left: await this.#count(request.topic) }
  }

  /** Also refreshes the metadata, on which the routing relies. */
  async #currentPartitions(topic: TopicName): Promise<readonly PartitionInfo[]> {
    const partitions = await this.#parts.directory.freshPartitions(topic)
    if (partitions.length === 0) throw topicNotFound(topic, 'topic')
    return partitions
  }

  async #logAt(
    partitions: readonly PartitionInfo[],
    { partition }: DeadLetterPosition,
  ): Promise<DeadLetterLog> {
    const { topic, number } = partitions[0]!
    if (partition === undefined && partitions.length > 1)
      throw new BrokerError(
        'INVALID_REQUEST',
        `Topic ${topic} has ${partitions.length} partitions. Name the partition of the dead letter.`,
        { field: 'partition' },
      )
    return DeadLetterLog.open(this.#parts, await this.#parts.directory.partition(topic, partition ?? number))
  }

  #logsOf(topic: TopicName): Promise<readonly DeadLetterLog[]> {
    const partitions = this.#parts.directory.partitions(topic)
    return Promise.all(partitions.map((partition) => DeadLetterLog.open(this.#parts, partition)))
  }

  async #count(topic: TopicName): Promise<number> {
    const counts = this.#parts.directory.partitions(topic).map((one) => DeadLetterLog.count(this.#parts, one))
    return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0)
  }
}
