import type { JobStatus } from '@sluice/client'
import { ignoring } from '../errors.js'
import { firstOf } from '../first-of.js'
import { BrokerStore } from '../jobs/broker-store.js'
import { ruleOf } from '../jobs/trims.js'
import { nextRunOf } from '../next-run.js'
import type { CleanRequest, Counts, JobStore } from '../queue/job-store.js'
import type { NoteValue } from '../queue/note-table.js'
import { CLIENT_SUFFIX } from '../queue/presence.js'
import type { SharedQueue } from '../queue/shared-queue.js'
import { DAY_MS } from '../queue/side-topic.js'
import { type FinalState, type Keep, keepsNothing } from '../rules/keep.js'
import { timeOf } from '../rules/states.js'

type Converted = NoteValue<'converted'>

/**
 * How long after its latest `client` note a hiding client may have completed jobs. It exceeds that note's lifetime.
 */
const CLIENT_MS = 120_000
/**
 * How long the latest check for hidden jobs (`checkedAt`) is trusted. The notes keep a closed client's tombstone for
 * only a day, so a hiding client may have come and gone unnoticed since an older check.
 */
const PROOF_MS = DAY_MS / 2
const RENEWAL_MS = 3_600_000
/** How far the finish times of different partitions may be out of order. */
const OVERLAP_MS = 1000
const BATCH_JOBS = 100
const NOTHING: Converted = { cleanedBefore: 0, scannedTo: 0, checkedAt: 0 }

/**
 * The broker's store for a queue that _hiding clients_ may have used. A hiding client was a process of version 0.9.0, or
 * one of 0.10.0 below feature level 11: it only hid a removed completed job from BullMQ. This store discards those
 * jobs before it relies on the broker.
 *
 * The notes `removed` and `cleanedBefore` identify the jobs that they hide. No note identifies the jobs that a
 * `removeOnComplete` which keeps nothing has hidden. The jobs that have completed since the previous conversion are
 * therefore scanned, but only if the note `flag/removeOnComplete` exists, and a hiding client may have been open since.
 */
export class ConvertingStore extends BrokerStore implements JobStore {
  /** Discards the completed jobs that are hidden according to the latest refresh of the notes. */
  readonly #convert = nextRunOf(() => this.#run())
  readonly #queue: SharedQueue
  /** The timestamp of the latest note or tombstone of a hiding client. */
  #clientAt = 0
  /** The progress that this process could not store, because its access key lacks `publish`. */
  #unstored: Converted | undefined

  constructor(queue: SharedQueue) {
    super(queue)
    this.#queue = queue
    queue.notes.onRead = (key, timestamp) => {
      if (key.startsWith('client/') && !key.endsWith(CLIENT_SUFFIX))
        this.#clientAt = Math.max(this.#clientAt, timestamp)
    }
  }

  override isHidden(job: JobStatus): boolean {
    const { notes } = this.#queue
    if (job.state !== 'completed') return false
    if (super.isHidden(job) || notes.get('removed', job.receiptId) === true) return true
    if (timeOf(job) < (notes.get('time', 'cleanedBefore') ?? 0)) return true
    const isUnscanned =
      this.#needsScan && (job.finishedAt ?? Infinity) >= this.#converted.scannedTo - OVERLAP_MS
    // A job that was read without its data stays visible, because it may have a `removeOnComplete` of its own.
    return isUnscanned && job.data !== undefined && keepsNothing(ruleOf(notes, job, 'completed'))
  }

  async beforeRule(previous: Keep): Promise<void> {
    // The jobs that the previous rule has hidden must not reappear.
    if (keepsNothing(previous)) await this.#convert()
  }

  override async trim(state: FinalState, keep: Keep, time: number): Promise<void> {
    if (state === 'completed') await this.#convert()
    return super.trim(state, keep, time)
  }

  override async clean(request: CleanRequest): Promise<string[]> {
    if (request.type === 'completed') await this.#convert()
    return super.clean(request)
  }

  override async count(types: readonly string[]): Promise<Counts> {
    if (types.includes('completed')) await this.#convert()
    return super.count(types)
  }

  override async list(type: string, isAscending: boolean, start: number, end: number): Promise<JobStatus[]> {
    if (type === 'completed') await this.#convert()
    return super.list(type, isAscending, start, end)
  }

  /**
   * Records from time to time that the jobs completed so far need no scan for hidden ones, so that a queue without
   * hiding clients never needs a long scan.
   */
  async maintain(): Promise<void> {
    const { notes, native } = this.#queue
    await notes.refresh()
    const checkedAt = Date.now()
    if (checkedAt < this.#converted.checkedAt + RENEWAL_MS) return
    const [latest] = await firstOf(native.jobs({ state: 'completed', order: 'finished', limit: 1 }))
    await notes.refresh()
    if (latest === undefined || !this.#needsScan)
      await this.#record({ checkedAt, scannedTo: latest?.finishedAt ?? this.#converted.scannedTo })
  }

  get #converted(): Converted {
    return this.#unstored ?? this.#queue.notes.get('converted', 'completed') ?? NOTHING
  }

  get #needsScan(): boolean {
    if (this.#queue.notes.get('flag', 'removeOnComplete') === undefined) return false
    const { checkedAt } = this.#converted
    return checkedAt < Math.max(this.#clientAt + CLIENT_MS, Date.now() - PROOF_MS)
  }

  async #run(): Promise<void> {
    const { notes, native, statuses } = this.#queue
    const cleanedBefore = notes.get('time', 'cleanedBefore') ?? 0
    if (cleanedBefore > this.#converted.cleanedBefore) {
      await native.discardJobs({ states: ['completed'], finishedBy: Math.ceil(cleanedBefore) - 1 })
      await this.#record({ cleanedBefore })
    }
    for (const ids = notes.names('removed'); ids.length > 0;) {
      const discarding = ids.splice(0, BATCH_JOBS).map(async (id) => {
        await this.#discard((await statuses.read(id, true)).job_id)
        await notes.delete('removed', id).catch(ignoring('FORBIDDEN'))
      })
      await Promise.all(discarding)
      if (ids.length === 0) await notes.refresh()
    }
    if (this.#needsScan) await this.#scan()
  }

  async #scan(): Promise<void> {
    const { notes, native } = this.#queue
    const [checkedAt, from] = [Date.now(), this.#converted.scannedTo]
    let scannedTo = from
    const batch: JobStatus[] = []
    const discardBatch = async (): Promise<void> => {
      // A worker stores its rule before it completes a job, so the notes are read after the jobs.
      await notes.refresh()
      const hidden = batch.splice(0).filter((job) => this.isHidden(job))
      await Promise.all(hidden.map(({ id }) => this.#discard(id)))
    }
    for await (const job of native.jobs({ state: 'completed', order: 'finished', data: true })) {
      if ((job.finishedAt ?? Infinity) < from - OVERLAP_MS) break
      scannedTo = Math.max(scannedTo, job.finishedAt ?? 0)
      if (batch.push(job) === BATCH_JOBS) await discardBatch()
    }
    await discardBatch()
    await this.#record({ checkedAt, scannedTo })
  }

  #discard(id: string): Promise<unknown> {
    return this.#queue.job(id).discard({ states: ['completed'] })
  }

  /**
   * Stores the progress of the conversion in its note. If another process overwrites the note with an older one, some
   * work is repeated.
   */
  async #record(change: Partial<Converted>): Promise<void> {
    const { notes } = this.#queue
    const converted = { ...this.#converted, ...change }
    const isStored = await notes
      .set('converted', 'completed', converted)
      .then(() => true, ignoring('FORBIDDEN'))
    this.#unstored = isStored ? undefined : converted
    await notes.refresh()
  }
}
