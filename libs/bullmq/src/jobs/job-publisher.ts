import { type Delayed, type DelayOptions, type Published, SluiceError } from '@sluice/client'
import { codeOf, isMissing } from '../errors.js'
import type { SharedQueue } from '../queue/shared-queue.js'

type Receipt = Published | Delayed

/** A job whose publish has found no topic. */
interface Retry {
  readonly sequence: number
  readonly resume: (failure?: unknown) => void
}

/**
 * Publishes jobs to a topic that may have been deleted since it was verified. A publish then fails, or creates the topic
 * with the cluster's default retention, so this class repairs the queue before it confirms the job.
 */
export class JobPublisher {
  readonly #queue: SharedQueue
  /** The offset in this publisher's latest receipt for each partition, not counting duplicates. */
  readonly #offsets = new Map<unknown, number>()
  #retries: Retry[] = []
  #recovery: Promise<void> | undefined
  #recheck: Promise<void> | undefined
  #sentCount = 0
  /** `QueueSetup.creatingCount` at the latest receipt. */
  #creatingCount: number | undefined
  /** The sequence number of the latest job that was stored. */
  #storedSequence = -1

  constructor(queue: SharedQueue) {
    this.#queue = queue
  }

  async publish(data: string, options: DelayOptions): Promise<Receipt> {
    const { sluice, topic, verifier, setup } = this.#queue
    if (this.#recovery !== undefined) await this.#recovery
    const sequence = this.#sentCount++
    const send = (): Promise<Receipt> => sluice.publish(topic, data, options)
    const receipt = await send().catch((error: unknown) => {
      if (!isMissing(error)) throw error
      return this.#retry(sequence, error, send)
    })
    const hasRegistered = this.#creatingCount !== setup.creatingCount
    this.#creatingCount = setup.creatingCount
    this.#storedSequence = Math.max(this.#storedSequence, sequence)
    // The queue is verified after an offset has gone back, and after a producer has registered. The client registers
    // one for its first publish and after the topic's deletion, which creates a missing topic without its settings.
    if (this.#hasRewound(receipt) || hasRegistered) {
      const recheck: Promise<void> = verifier.verify().finally(() => {
        if (this.#recheck === recheck) this.#recheck = undefined
      })
      this.#recheck = recheck
    }
    if (this.#recheck === undefined) return receipt
    await this.#recheck.catch((cause: unknown) => {
      const text = `Cannot verify that queue ${topic} keeps the job: ${(cause as Error).message}`
      throw new SluiceError(codeOf(cause) ?? 'MANAGER_UNAVAILABLE', text, {
        retriable: true,
        outcome: 'unknown',
        cause,
      })
    })
    const { hazard } = setup
    if (hazard === undefined) return receipt
    throw new SluiceError(hazard.code, hazard.message, { retriable: false, outcome: 'unknown' })
  }

  /**
   * Records the receipt's offset, and returns whether it is not above the previous offset in its partition, which
   * suggests that the topic has been created again or restored.
   */
  #hasRewound(receipt: Receipt): boolean {
    if (!('offset' in receipt) || receipt.duplicate === true) return false
    const hasRewound = receipt.offset <= (this.#offsets.get(receipt.partition) ?? -1)
    this.#offsets.set(receipt.partition, receipt.offset)
    return hasRewound
  }

  /** Sends a job again once the queue exists, unless it may have been stored, or a later job has overtaken it. */
  #retry(sequence: number, error: SluiceError, send: () => Promise<Receipt>): Promise<Receipt> {
    this.#recovery ??= this.#recover()
    return new Promise((resolve, reject) => {
      const resume = (failure: unknown): void => {
        const isSafe = error.outcome !== 'unknown' && sequence > this.#storedSequence
        if (failure === undefined && isSafe) resolve(send())
        else reject(failure instanceof Error ? failure : error)
      }
      this.#retries.push({ sequence, resume })
    })
  }

  /** Repairs the queue, waits until no publish is in flight, and then resumes the failed jobs in call order. */
  async #recover(): Promise<void> {
    const queue = this.#queue
    const [recovered] = await Promise.allSettled([queue.recoverForJob(), queue.sluice.flush()])
    const failure: unknown = recovered.status === 'rejected' ? recovered.reason : queue.setup.hazard
    const retries = this.#retries.sort((a, b) => a.sequence - b.sequence)
    this.#retries = []
    this.#recovery = undefined
    for (const { resume } of retries) resume(failure)
  }
}
