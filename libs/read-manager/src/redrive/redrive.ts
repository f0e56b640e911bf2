import { topicNotFound } from '@sluice/broker-client'
import type { DeadLetterPosition, DiscardRequest, RedriveRequest } from '@sluice/contracts'
import { afterChange, BrokerError, type TopicName } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'
import { DeadLetterLog } from './dead-letter-log.js'
import { JobClaimed } from './job-claimed.js'
import { claimLetters } from './letter-claims.js'
import { resolveOriginals } from './redeliver.js'
import type { CheckOrigin, RedriveParts } from './redrive-parts.js'
import { RedriveRouter } from './redrive-router.js'
import { type RedriveCounts, RedriveRun } from './redrive-run.js'
import { wrongTopicHint } from './wrong-topic-hint.js'

interface Left {
  /** The number of messages that are still in the dead-letter topic, plus the dead letters that are late in reaching it. */
  readonly left: number
}

interface RedriveResult extends RedriveCounts, Left {
  /** Suggests the dead-letter topic if the request named its empty source topic. Otherwise empty. */
  readonly hint: string
}

/** The timeout for counting late dead letters, which is how long an unreachable broker delays a redrive. */
const COUNT_MS = 1000

/** Serves the requests that redrive or discard the messages of a dead-letter topic. */
export class Redrive {
  readonly #parts: RedriveParts

  constructor(parts: RedriveParts) {
    this.#parts = parts
  }

  /**
   * Redrives the messages of a dead-letter topic, or only counts them in a dry run.
   * @throws BrokerError TOPIC_NOT_FOUND. When there are messages and none can be redriven, nothing changes and the
   * error says why the first cannot. OVERLOADED if nothing was redriven, and the dead letters of some failed jobs have
   * not reached the topic yet.
   */
  async redrive(request: RedriveRequest, checkOrigin: CheckOrigin): Promise<RedriveResult> {
    const { topic, to, group, only, isDryRun } = request
    const partitions = await this.#currentPartitions(topic)
    const unmovedCount = only === undefined ? await this.#countUnmoved(request) : 0
    const run = new RedriveRun(this.#parts, request, new RedriveRouter(this.#parts, checkOrigin, to))
    if (only !== undefined) await run.moveOne(await this.#logAt(partitions, only), only.offset)
    else if (isDryRun) await run.preview(await this.#logsOf(topic))
    else if (group === undefined) await run.moveAll(await this.#logsOf(topic))
    else await run.moveSelected(await this.#logsOf(topic))
    if (run.counts.moved === 0 && unmovedCount > 0)
      throw new BrokerError(
        'OVERLOADED',
        `The dead letters of ${unmovedCount} failed jobs have not reached ${topic} yet. Retry later, or retry the jobs instead.`,
        { outcome: 'no' },
      )
    if (group !== undefined) run.checkSelection(group)
    const stillUnmovedCount = unmovedCount === 0 ? 0 : await this.#countUnmoved(request)
    const left = stillUnmovedCount + (await this.#count(topic))
    const hint = run.counts.moved + left === 0 ? wrongTopicHint(this.#parts.metadata.state, topic) : ''
    return { ...run.counts, left, hint }
  }

  /** Records the job's discard, which unblocks its key or partition, and then removes the dead letter. */
  async discard(request: DiscardRequest, checkOrigin: CheckOrigin): Promise<Left> {
    const log = await this.#logAt(await this.#currentPartitions(request.topic), request)
    const { letter, remove } = await log.find(request.offset)
    const router = new RedriveRouter(this.#parts, checkOrigin)
    const rejection = router.rejectionOf(letter)
    if (rejection !== undefined) throw rejection()
    const original = router.originalOf(letter)
    const originals = original === undefined ? [] : [original]
    const [outcome] = (await resolveOriginals(this.#parts, 'discard', originals)).values()
    if (outcome === 'claimed') throw new JobClaimed()
    const jobless = original === undefined ? [letter] : []
    const lost = await claimLetters(this.#parts, jobless, 'discard')
    // If the dead letter is gone, or a redrive has claimed it first, the discard is rejected, but only while the dead
    // letter can be republished. Otherwise that redrive could never complete, and its claim would keep the dead
    // letter forever.
    if (lost.size > 0 && router.canRepublish(letter))
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `The message at offset ${request.offset} of ${letter.partition.name} was not discarded, because it has been deleted, or a redrive has begun to move it. If that redrive has failed, repeat it.`,
        { field: 'offset', outcome: 'no' },
      )
    if (outcome === 'stale')
      throw new BrokerError(
        'OFFSET_OUT_OF_RANGE',
        `The job of the message at offset ${request.offset} of ${letter.partition.name} was not discarded, because it has already been redelivered.`,
        { field: 'offset', outcome: 'no' },
      )
    await afterChange(remove())
    return { left: await this.#count(request.topic) }
  }

  /** Counts the failed jobs whose dead letters are late in reaching the topic. */
  async #countUnmoved({ topic, group }: RedriveRequest): Promise<number> {
    const { metadata, leaseClient } = this.#parts
    const ids = [...metadata.state.groupConsumers()]
      .filter(
        ({ leases, groupName }) => leases?.deadLetterTopic === topic && groupName === (group ?? groupName),
      )
      .map(({ id }) => id)
    return ids.length === 0 ? 0 : leaseClient.countUnmoved(ids, { timeoutMs: COUNT_MS })
  }

  /** Returns the topic's partitions. It also refreshes the metadata, on which the routing relies. */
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
