import type { Job, Queue, Sluice } from '@sluice/client'
import type { Trim } from '../rules/keep.js'
import { Sequence } from '../sequence.js'
import type { EventReader } from './event-reader.js'
import { EventWriter } from './event-writer.js'
import { EvictedTickets } from './evicted-tickets.js'
import { JobLogs } from './job-logs.js'
import type { JobStore } from './job-store.js'
import type { Lock } from './lock.js'
import { Notes } from './notes.js'
import { type Group, type QueuePart, QueueSetup } from './queue-setup.js'
import { Statuses } from './statuses.js'
import { Verifier } from './verifier.js'
import { Waits } from './waits.js'

/** What the `Queue`, `Worker` and `QueueEvents` objects of one queue share within a process. */
export class SharedQueue {
  readonly sluice: Sluice
  readonly topic: string
  readonly native: Queue
  readonly setup: QueueSetup
  readonly verifier = new Verifier(
    () => this.#verify(),
    () => this.watchers.size > 0,
  )
  /** A listener for each worker and event reader. It receives the parts of the queue that were created again or restored. */
  readonly watchers = new Set<(parts: readonly QueuePart[]) => void>()
  readonly notes: Notes
  readonly logs: JobLogs
  readonly events: EventWriter
  readonly evicted: EvictedTickets
  readonly statuses: Statuses
  readonly readers = new Set<EventReader>()
  readonly waits = new Waits()
  /** The locks of the jobs that run in this process, by BullMQ's job id. */
  readonly locks = new Map<string, Lock>()
  /** The lookup of the latest edit that has not found its job yet, by BullMQ's job id. */
  readonly editLookups = new Map<string, Promise<unknown>>()
  /** Sluice's ids of recently listed jobs, by BullMQ's id. BullMQ reads each listed job again. */
  readonly listed = new Map<string, string>()
  /** The latest pending trim for each state and rule. */
  readonly trims = new Map<string, Trim>()
  /** Runs trims and changes of a rule one at a time. */
  readonly trimming = new Sequence()
  readonly store: JobStore

  constructor(sluice: Sluice, topic: string, storeOf: (queue: SharedQueue) => JobStore) {
    this.sluice = sluice
    this.topic = topic
    this.native = sluice.queue(topic)
    this.notes = new Notes(this)
    this.logs = new JobLogs(this)
    this.events = new EventWriter(this)
    this.evicted = new EvictedTickets(sluice, this.native, topic)
    this.statuses = new Statuses(sluice, topic, this.evicted)
    this.setup = new QueueSetup(sluice, this.native, {
      notes: this.notes.topic.managed,
      events: this.events.topic.managed,
      logs: this.logs.topic.managed,
    })
    this.store = storeOf(this)
  }

  /** Resolves when the topics and the group exist, as far as the access key can create them. */
  ready(): Promise<void> {
    return this.verifier.ready()
  }

  /** Like `ready()`, but rejects if a default limit could delete a new job, or a job's new data. */
  async readyFor(kind: 'hazard' | 'dataHazard'): Promise<void> {
    await this.ready()
    if (kind === 'hazard' && this.setup.lacksTopic) await this.recoverForJob()
    else if (this.setup[kind] !== undefined) await this.verifier.recheck()
    const error = this.setup[kind]
    if (error !== undefined) throw error
  }

  /** Verifies the queue for a new job, which may create the main topic even without its settings. */
  async recoverForJob(): Promise<void> {
    this.setup.addingCount++
    await this.verifier.recover().finally(() => this.setup.addingCount--)
  }

  async refresh(): Promise<void> {
    await this.ready()
    await this.notes.refresh()
  }

  job(id: string): Job {
    return this.sluice.job({ topic: this.topic, id })
  }

  group(): Promise<Group> {
    return this.setup.group()
  }

  close(): void {
    this.verifier.close()
    this.setup.close()
  }

  /** Verifies the queue, and drops what this process knows about the parts that have been replaced. */
  async #verify(): Promise<void> {
    const parts = await this.setup.verify()
    if (parts.includes('jobs')) {
      this.listed.clear()
      this.trims.clear()
    }
    // The reload is not awaited, because it can wait for this verification. If it fails, the next use of the notes
    // repeats it.
    if (parts.includes('notes')) this.notes.reload().catch(() => undefined)
    if (parts.length > 0) for (const watcher of this.watchers) watcher(parts)
  }
}
