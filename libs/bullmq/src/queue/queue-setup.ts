import { type Queue, type Sluice, SluiceError } from '@sluice/client'
import { ignoring } from '../errors.js'
import { ManagedTopic } from './managed-topic.js'
import { DAY_MS } from './side-topic.js'

export interface Group {
  readonly consumer_id: number
  readonly paused?: boolean
  readonly settings: {
    readonly deliveries_max: number
    readonly rate_limit?: number | null
    readonly retention_acked_ms?: number
  }
}

type SideTopics = Readonly<Record<'notes' | 'events' | 'logs', ManagedTopic>>

/** `jobs` stands for the main topic together with its group. */
export type QueuePart = 'jobs' | keyof SideTopics

const GROUP_DEFAULTS = { maxDeliveries: 1, maxStalls: 1 }
/** How long a rejected repair is not repeated, unless the queue changes. The access key or the feature level can change too. */
const REJECTED_MS = 60_000

/**
 * Compares a queue's topics and group with what the backend needs, and creates or repairs them. It reads only to save
 * requests: the broker decides which settings were never set, so no concurrent change is overwritten.
 *
 * A main topic that has the group can be a native queue, which must keep its settings. It is repaired only if it is
 * _unfinished_: this process has seen it missing or created again, the broker would still give its group a period, or the
 * side topics show that it came into being under BullMQ.
 */
export class QueueSetup {
  /** The workers in this process. Only while there is one, a group that has been deleted is created again. */
  readonly workers = new Set<object>()
  readonly #sluice: Sluice
  readonly #native: Queue
  readonly #main: ManagedTopic
  readonly #sides: SideTopics
  /** A group is `hidden` if the access key lacks the scope `consume`. */
  #group: Group | 'missing' | 'hidden' = 'missing'
  /** Whether the main topic and its group still have to get the backend's settings. */
  #isUnfinished = false
  /** The creation time of the main topic when it was last seen. */
  #createdAt: string | undefined
  /** The lineage of the main topic in which the group was last seen. */
  #groupLineage: string | undefined
  /** The identity of the group that has been offered its period. */
  #offered: string | undefined
  /** The latest identity of each part that has existed. */
  readonly #known = new Map<QueuePart, string>()
  #rejected: { readonly identities: string; readonly at: number } | undefined
  readonly #warned = new Set<string>()

  constructor(sluice: Sluice, native: Queue, sides: SideTopics) {
    const settings = { retentionAckedMs: DAY_MS, dedupWindowMs: DAY_MS }
    this.#sluice = sluice
    this.#native = native
    this.#main = new ManagedTopic(sluice, native.topics[0]!, settings)
    this.#sides = sides
  }

  /** The error for a new job, if a default limit of the cluster could delete the job while it waits. */
  get hazard(): SluiceError | undefined {
    // A key that cannot see the group cannot tell a native queue from an unfinished one.
    const isNative = !this.#isUnfinished && this.#group !== 'hidden'
    return isNative ? undefined : this.#hazardOf(this.#main, 'jobs', 'while they wait')
  }

  /** The error for `updateData()`, if a default limit of the cluster could delete the new data. */
  get dataHazard(): SluiceError | undefined {
    return this.#hazardOf(this.#sides.notes, 'updates of data', 'before their jobs run')
  }

  async group(): Promise<Group> {
    const path = `/topics/${this.#main.name}/groups/${this.#native.group}`
    return (await this.#sluice.request('GET', path)) as unknown as Group
  }

  /** Returns the parts that have been created again or restored since the previous call. */
  async verify(): Promise<QueuePart[]> {
    await this.#inspect()
    await this.#offerPeriod()
    const rejected = this.#rejected
    const isFutile =
      rejected?.identities === JSON.stringify(this.#identities) &&
      performance.now() < rejected.at + REJECTED_MS
    if (!isFutile && (this.#isUnfinished || this.#flawedTopics.length > 0)) await this.#repair()
    return (Object.entries(this.#identities) as [QueuePart, string | undefined][]).flatMap(
      ([part, identity]) => {
        const known = this.#known.get(part)
        if (identity === undefined || identity === known) return []
        this.#known.set(part, identity)
        return known === undefined ? [] : [part]
      },
    )
  }

  /** A rejection handler for `removeOnFail`, which must not fail the worker if the access key cannot discard jobs. */
  readonly keepFailedJobs = (error: unknown): void => {
    ignoring('FORBIDDEN')(error)
    this.#warnOnce(
      'SLUICE_BULLMQ_JOBS_KEPT',
      `Queue ${this.#main.name} keeps its failed jobs despite "removeOnFail": ${(error as Error).message}`,
    )
  }

  get #topics(): ManagedTopic[] {
    return [this.#main, ...Object.values(this.#sides)]
  }

  get #flawedTopics(): ManagedTopic[] {
    const topics = this.#isUnfinished ? this.#topics : Object.values(this.#sides)
    return topics.filter((topic) => topic.isMissing || topic.isIncomplete)
  }

  /** Whether this process has seen the group in the present main topic. */
  get #hasSeenGroup(): boolean {
    return this.#groupLineage !== undefined && this.#groupLineage === this.#main.lineage
  }

  get #lacksGroup(): boolean {
    return this.#group === 'missing' && (this.workers.size > 0 || !this.#hasSeenGroup)
  }

  /**
   * Whether the main topic lacks settings although BullMQ was there first: it is younger than the notes, as after a deletion,
   * or no key with `admin` has ever opened the queue.
   */
  get #wasLeftIncomplete(): boolean {
    const { notes, events } = this.#sides
    const isYounger = Date.parse(this.#main.createdAt ?? '') > Date.parse(notes.createdAt ?? '')
    if (isYounger && (this.#main.isIncomplete || notes.isIncomplete)) return true
    const existing = [notes, events].filter(({ createdAt }) => createdAt !== undefined)
    return existing.length > 0 && existing.every((topic) => topic.isIncomplete)
  }

  #hazardOf({ name, defaultLimits }: ManagedTopic, what: string, when: string): SluiceError | undefined {
    if (defaultLimits.length === 0) return undefined
    const text = `Queue ${this.#main.name} accepts no ${what}, because the cluster's default ${defaultLimits.join(' and ')} could delete them ${when}. ${this.#advice} Or set or remove that limit in topic ${name}.`
    return new SluiceError('FORBIDDEN', text, { retriable: false, outcome: 'no' })
  }

  get #identities(): Record<QueuePart, string | undefined> {
    const { notes, events, logs } = this.#sides
    const [group, { lineage }] = [this.#group, this.#main]
    const jobs = typeof group === 'string' ? lineage : `${lineage}/${group.consumer_id}`
    return { jobs, notes: notes.lineage, events: events.lineage, logs: logs.lineage }
  }

  get #advice(): string {
    return `To create or repair the queue, run "await new Queue(name).waitUntilReady()" once with an access key that has the scope admin:${this.#main.name}*. A repair needs feature level 11.`
  }

  async #inspect(): Promise<void> {
    const found = this.group()
      .catch(ignoring('TOPIC_NOT_FOUND', 'GROUP_NOT_FOUND'))
      .then((group) => group ?? ('missing' as const), ignoring('FORBIDDEN'))
    const [group] = await Promise.all([found, ...this.#topics.map((topic) => topic.inspect())])
    this.#group = group ?? 'hidden'
    const { isMissing, createdAt, lineage } = this.#main
    const isRecreated = createdAt !== (this.#createdAt ?? createdAt)
    this.#isUnfinished ||= isMissing || isRecreated || this.#lacksGroup || this.#wasLeftIncomplete
    this.#createdAt = createdAt
    if (typeof this.#group !== 'string') this.#groupLineage = lineage
  }

  /**
   * Finds out whether a key without `admin` has created the group. The broker accepts a period with `ifMissing` only in a
   * group that was created with `ifMissing` and without one, and requires `admin` only then.
   */
  async #offerPeriod(): Promise<void> {
    const [group, { jobs }] = [this.#group, this.#identities]
    if (this.#isUnfinished || !this.#main.isIncomplete || this.#offered === jobs) return
    if (typeof group === 'string' || group.settings.retention_acked_ms !== undefined) return
    try {
      await this.#native.create({ ...(await this.#period()), ifMissing: true })
      this.#isUnfinished = (await this.group()).settings.retention_acked_ms !== undefined
    } catch (error) {
      ignoring('FORBIDDEN', 'UNSUPPORTED_VERSION', 'GROUP_MISMATCH')(error)
      this.#isUnfinished = (error as SluiceError).code === 'FORBIDDEN'
    }
    this.#offered = jobs
  }

  async #repair(): Promise<void> {
    const rejections: unknown[] = []
    const tolerate = (error: unknown): undefined => {
      ignoring('FORBIDDEN', 'UNSUPPORTED_VERSION')(error)
      rejections.push(error)
      return undefined
    }
    const create = async (topic: ManagedTopic): Promise<boolean> => {
      if (!topic.isMissing) return false
      // Jobs run without the logs topic, as at the partition limit: its first row creates it, and a missing one reads as empty.
      const isLogs = topic === this.#sides.logs
      const isNew = await topic
        .create()
        .catch(isLogs ? (error: unknown) => void rejections.push(error) : tolerate)
      if (isNew === undefined && !isLogs) await topic.createBare().catch(tolerate)
      else if (isNew === false) await topic.inspect()
      return isNew === true
    }
    // The side topics are the record of an unfinished queue, so they are repaired last, and these two are created first.
    await Promise.all([this.#sides.notes, this.#sides.events].map(create))
    this.#isUnfinished ||= this.#wasLeftIncomplete
    if (this.#isUnfinished) {
      const countBefore = rejections.length
      // The group comes first, because it accepts no period once a request has changed the topic's retention.
      await this.#createGroup(await create(this.#main)).catch(tolerate)
      await this.#main.repair().catch(tolerate)
      if (rejections.length === countBefore) [this.#isUnfinished, this.#createdAt] = [false, undefined]
    }
    await create(this.#sides.logs)
    await Promise.all(Object.values(this.#sides).map((topic) => topic.repair().catch(tolerate)))
    await this.#inspect()
    const isRejected = rejections.length > 0
    this.#rejected = isRejected
      ? { identities: JSON.stringify(this.#identities), at: performance.now() }
      : undefined
    if (isRejected) this.#warn()
  }

  /** Creates the group, or offers an existing one the period that a key without `admin` could not give it. */
  async #createGroup(isNewTopic: boolean): Promise<void> {
    const isMissing = this.#group === 'missing'
    if (this.#group === 'hidden' || (isMissing && !this.#lacksGroup)) return
    // A new topic has the day as its own period.
    const period = isNewTopic && isMissing ? {} : await this.#period()
    try {
      await this.#native.create({ ...(isMissing && GROUP_DEFAULTS), ...period, ifMissing: true })
    } catch (error) {
      // A group that another program has created can have another way of acknowledging.
      ignoring('FORBIDDEN', 'UNSUPPORTED_VERSION', 'GROUP_MISMATCH')(error)
      if (!isMissing || (error as SluiceError).code === 'GROUP_MISMATCH') return
      if ((error as SluiceError).code === 'FORBIDDEN')
        await this.#native.create({ ...GROUP_DEFAULTS, ifMissing: true })
      else await this.#native.create({ ...GROUP_DEFAULTS, ...period })
    }
  }

  /**
   * Returns the period for the group. That of the topic may be a default, or a deleted or second group's, and can fall, so
   * the group takes it over. It gets at least a day, unless it replaces a group that has just been deleted.
   */
  async #period(): Promise<{ readonly retentionAckedMs?: number }> {
    const { retentionAckedMs } = await this.#sluice.describeTopic(this.#main.name)
    const wasDeleted = this.#group === 'missing' && this.#hasSeenGroup
    const periodMs = Math.max(retentionAckedMs ?? 0, wasDeleted ? 0 : DAY_MS)
    return periodMs === 0 ? {} : { retentionAckedMs: periodMs }
  }

  #warn(): void {
    const names = this.#flawedTopics.map(({ name }) => name)
    if (names.length === 0) return
    const text = `Queue ${this.#main.name} lacks its settings in ${names.join(', ')}, so its data can be kept for too long or too briefly. ${this.#advice}`
    this.#warnOnce('SLUICE_BULLMQ_INCOMPLETE', text)
  }

  #warnOnce(code: string, text: string): void {
    if (!this.#warned.has(code)) process.emitWarning(text, { type: 'SluiceWarning', code })
    this.#warned.add(code)
  }
}
