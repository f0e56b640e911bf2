import type { PartitionClient } from '@sluice/broker-client'
import type { JobIdRequest, JobView, RetriedJob } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { messageOf } from '@sluice/foundation'
import type { ConsumerInfo } from '@sluice/metadata'
import type { RedriveParts } from '../redrive/redrive-parts.js'
import { findDeadLetters } from './job-dead-letters.js'
import type { JobDirectory, StoredJob } from './job-directory.js'
import { storedJobView, unstoredJobView } from './job-view.js'

interface JobCommandsParts extends RedriveParts {
  readonly jobDirectory: JobDirectory
  readonly partitions: RedriveParts['partitions'] & Pick<PartitionClient, 'cancelJob' | 'retryJob'>
}

/** @throws BrokerError FORBIDDEN */
export type CheckScope = (verb: 'publish' | 'admin', topic: string) => void

/** Cancels and retries jobs. A command needs the scopes of any other route that has the same effect. */
export class JobCommands {
  readonly #parts: JobCommandsParts

  constructor(parts: JobCommandsParts) {
    this.#parts = parts
  }

  async cancel(request: JobIdRequest, checkScope: CheckScope): Promise<JobView> {
    const { jobDirectory, partitions } = this.#parts
    const { topic, id } = request
    const { id: consumerId } = await jobDirectory.consumer(request)
    let job = await jobDirectory.locate(topic, id)
    if (job.kind === 'delayed' && id.kind === 'key') {
      checkScope('publish', topic)
      job = await jobDirectory.cancelDelayed(topic, id.key, job)
    }
    if (job.kind !== 'stored') return unstoredJobView(request, job)
    const report = await partitions.cancelJob(
      job.partition.groupId,
      { consumerId, ...job.position },
      this.#parts,
    )
    return storedJobView(request, job.partition, report)
  }

  async retry(
    request: JobIdRequest,
    checkScope: CheckScope,
  ): Promise<{ readonly retried: boolean; readonly job: JobView }> {
    const consumer = await this.#parts.jobDirectory.consumer(request)
    const job = await this.#parts.jobDirectory.locate(request.topic, request.id)
    if (job.kind !== 'stored') return { retried: false, job: unstoredJobView(request, job) }
    let outcome = await this.#retry(consumer, job, { redrives: false })
    if (!outcome.isRetried && outcome.job.state === 'failed') {
      checkScope('admin', consumer.leases!.deadLetterTopic)
      checkScope('publish', request.topic)
      outcome = await this.#redrive(consumer, job)
    }
    return { retried: outcome.isRetried, job: storedJobView(request, job.partition, outcome.job) }
  }

  /** The dead letter is removed last, so that a failure cannot lose the message. */
  async #redrive(consumer: ConsumerInfo, job: StoredJob): Promise<RetriedJob> {
    const { deadLetterTopic } = consumer.leases!
    const removals = await findDeadLetters(this.#parts, consumer, job)
    // A missing dead letter may be in the group's previous dead-letter topic, or may have been republished.
    const outcome = await this.#retry(consumer, job, { redrives: removals.length > 0 })
    if (!outcome.isRetried && ['failed', 'unknown'].includes(outcome.job.state)) {
      const reason =
        removals.length === 0
          ? `its dead letter is no longer in ${deadLetterTopic}. Publish it again.`
          : `its message was deleted from ${consumer.topic}. Redrive its dead letter in ${deadLetterTopic}.`
      throw new BrokerError('OFFSET_OUT_OF_RANGE', `The job cannot be retried, because ${reason}`, {
        field: 'job_id',
      })
    }
    try {
      for (const remove of removals) await remove()
    } catch (cause) {
      const text = `The job was retried, but its dead letter may still be in ${deadLetterTopic}. Discard it before the next redrive: ${messageOf(cause)}`
      throw new BrokerError('TIMEOUT', text, { outcome: 'unknown', cause })
    }
    return outcome
  }

  #retry(
    { id }: ConsumerInfo,
    { partition, position }: StoredJob,
    { redrives }: { readonly redrives: boolean },
  ): Promise<RetriedJob> {
    return this.#parts.partitions.retryJob(
      partition.groupId,
      { consumerId: id, redrives, ...position },
      this.#parts,
    )
  }
}
