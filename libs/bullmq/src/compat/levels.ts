import type { JobsOptions } from 'bullmq'
import { ignoring } from '../errors.js'
import type { JobStore, StoreChoice } from '../queue/job-store.js'
import type { QueuePart } from '../queue/queue-setup.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { ConvertingStore } from './converting-store.js'
import { Flags } from './flags.js'
import { HidingStore } from './hiding-store.js'

/** The feature level from which the broker keeps ids until their jobs are removed, and discards completed jobs. */
const BROKER_LEVEL = 11

/** Chooses a queue's store by the cluster's feature level. That level falls only in a restored or new cluster. */
export class Levels implements StoreChoice {
  store: JobStore
  readonly #queue: SharedQueue
  readonly #flags: Flags
  readonly #hiding: JobStore
  readonly #converting: JobStore
  #isFinal = false

  constructor(queue: SharedQueue) {
    this.#queue = queue
    this.#flags = new Flags(queue.notes)
    this.#hiding = this.store = new HidingStore(queue, this.#flags)
    this.#converting = new ConvertingStore(queue, this.#flags)
  }

  prepare(options: JobsOptions): Promise<void> {
    return this.#flags.raiseFor(options)
  }

  async update(replaced: readonly QueuePart[]): Promise<boolean> {
    const { sluice, topic } = this.#queue
    if (replaced.includes('notes')) this.#flags.raiseAgain()
    this.#isFinal &&= replaced.length === 0
    if (this.#isFinal) return false
    const found = await sluice
      .request('GET', `/topics/${topic}`)
      .catch(ignoring('TOPIC_NOT_FOUND', 'FORBIDDEN'))
    if (found === undefined) return false
    const previous = this.store
    // Version 0.9.0 does not report its level here.
    this.#isFinal = Number(found['feature_level']) >= BROKER_LEVEL
    this.store = this.#isFinal ? this.#converting : this.#hiding
    return this.store !== previous
  }
}
