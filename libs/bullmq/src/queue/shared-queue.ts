import type { Job, Queue, Sluice } from '@sluice/client'
import { ignoring } from '../errors.js'
import type { Trim } from '../rules/keep.js'
import { Sequence } from '../sequence.js'
import { EarlyOutcomes } from './early-outcomes.js'
import type { EventReader } from './event-reader.js'
import { EventWriter } from './event-writer.js'
import { JobLogs } from './job-logs.js'
import type { Lock } from './lock.js'
import { Notes } from './notes.js'
import { DAY_MS, ONE_PARTITION } from './side-topic.js'
import { Statuses } from './statuses.js'

interface Group {
  readonly consumer_id: number
  readonly paused?: boolean
  readonly settings: { readonly rate_limit?: number | null }
}

/** What the `Queue`, `Worker` and `QueueEvents` objects of one queue share within a process. */
export class SharedQueue {
  readonly sluice: Sluice
  readonly topic: string
  readonly native: Queue
  readonly notes: Notes
  readonly logs: JobLogs
  readonly events: EventWriter
  readonly statuses: Statuses
  readonly readers = new Set<EventReader>()
  readonly earlyOutcomes = new EarlyOutcomes()
  /** The locks of the jobs that run in this process, by BullMQ's job id. */
  readonly locks = new Map<string, Lock>()
  /** Sluice's ids of recently listed jobs, by BullMQ's id. BullMQ reads each listed job again. */
  readonly listed = new Map<string, string>()
  /** The latest pending trim for each state and rule. */
  readonly trims = new Map<string, Trim>()
  /** Runs trims and changes of a rule one at a time. */
  readonly trimming = new Sequence()
  readonly #raised = new Map<string, Promise<void>>()
  #created: Promise<void> | undefined

  constructor(sluice: Sluice, topic: string) {
    this.sluice = sluice
    this.topic = topic
    this.native = sluice.queue(topic)
    this.notes = new Notes(sluice, topic)
    this.logs = new JobLogs(sluice, topic)
    this.events = new EventWriter(sluice, topic)
    this.statuses = new Statuses(sluice, topic)
  }

  /** Creates the topics and the group. Those that exist keep their settings. */
  ready(): Promise<void> {
    return (this.#created ??= this.#create().catch((error: unknown) => {
      this.#created = undefined
      throw error
    }))
  }

  async refresh(): Promise<void> {
    await this.ready()
    await this.notes.refresh()
  }

  job(id: string): Job {
    return this.sluice.job({ topic: this.topic, id })
  }

  async group(): Promise<Group> {
    return (await this.sluice.request(
      'GET',
      `/topics/${this.topic}/groups/${this.native.group}`,
    )) as unknown as Group
  }

  /** Records permanently that the queue uses a feature for which counts need a scan. */
  raise(flag: 'priorities' | 'removeOnComplete'): Promise<void> {
    const raised =
      this.#raised.get(flag) ??
      this.notes.set('flag', flag, true).catch((error: unknown) => {
        this.#raised.delete(flag)
        throw error
      })
    this.#raised.set(flag, raised)
    return raised
  }

  async #create(): Promise<void> {
    // An access key without the scope `admin` can use a queue that exists.
    await Promise.all([
      this.#createQueue().catch(ignoring('FORBIDDEN')),
      this.notes.topic.create(),
      this.events.topic.create(),
    ])
  }

  /** Creates the main topic and its group. The cluster applies the settings only to what is missing, so they overwrite no concurrent change. */
  async #createQueue(): Promise<void> {
    const settings = { retentionMs: null, retentionAckedMs: DAY_MS, dedupWindowMs: DAY_MS }
    const isNew = await this.sluice.createTopic(this.topic, { ...ONE_PARTITION, ...settings })
    if ((await this.group().catch(ignoring('GROUP_NOT_FOUND'))) !== undefined) return
    // A new topic has the day as its own period. That of another topic may be a default or a second group's, which can fall.
    const defaults = { maxDeliveries: 1, maxStalls: 1, retentionAckedMs: isNew ? undefined : DAY_MS }
    await this.native.create({ ...defaults, ifMissing: true }).catch(async (error: unknown) => {
      ignoring('UNSUPPORTED_VERSION')(error)
      // Below feature level 11, a group's period replaces that of its topic, so it must not be the shorter one.
      const { retentionAckedMs } = await this.sluice.describeTopic(this.topic)
      const period = isNew ? {} : { retentionAckedMs: Math.max(retentionAckedMs ?? 0, DAY_MS) }
      await this.native.create({ ...defaults, ...period })
    })
  }
}
