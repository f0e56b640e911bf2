import { type Queue, type QueueOptions, type Sluice, SluiceError } from '@sluice/client'
import { codeOf, ignoring } from '../errors.js'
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
  readonly unset_settings?: readonly string[]
}

type SideTopics = Readonly<Record<'notes' | 'events' | 'logs', ManagedTopic>>

/** `jobs` stands for the main topic together with its group. */
export type QueuePart = 'jobs' | keyof SideTopics

/** As on Redis, a job has one attempt and no backoff unless it asks for more. */
const GROUP_DEFAULTS = { maxDeliveries: 1, maxStalls: 1, retryDelayMs: 0 }
/**
 * How long a rejected repair is not repeated, unless the queue changes. It is repeated after that, because the access
 * key may have gained a scope.
 */
const REJECTED_MS = 60_000

/**
 * Compares a queue's topics and group with what the backend needs, and creates what is missing. It changes an existing topic
 * only if the broker has recorded that the backend created it, and the broker then applies only the settings that were never
 * set. The same holds for the group in such a topic.
 *
 * A key without `admin` creates the main topic only for a job, and the group only for a worker. Anything earlier would keep
 * a key with `admin` from creating them with their settings.
 */
export class QueueSetup {
  /**
   * The workers in this process. A group that was deleted from an existing topic is created again only while there is a
   * worker.
   */
  readonly workers = new Set<object>()
  /** The number of calls that are waiting for the main topic in order to add a job. */
  addingCount = 0
  /** Whether the access key has been denied the removal of failed jobs. */
  hasKeptFailedJobs = false
  readonly #sluice: Sluice
  readonly #native: Queue
  readonly #main: ManagedTopic
  readonly #sides: SideTopics
  /** A group is `hidden` if the access key lacks the scope `consume`. */
  #group: Group | 'missing' | 'hidden' = 'missing'
  /** The lineage of the main topic in which this process has last found the group. */
  #openedLineage: string | undefined
  /** The lineage with which each part was last found. For `jobs`, it includes the group's consumer id. */
  readonly #known = new Map<QueuePart, string>()
  #rejected: { readonly situation: string; readonly at: number } | undefined
  readonly #warned = new Set<string>()

  constructor(sluice: Sluice, native: Queue, sides: SideTopics) {
    this.#sluice = sluice
    this.#native = native
    this.#main = new ManagedTopic(sluice, native.topics[0]!, { dedupWindowMs: DAY_MS })
    this.#sides = sides
  }

  get lacksTopic(): boolean {
    return this.#main.isMissing
  }

  /** A number that changes with each request of the client that could have created the main topic. */
  get creatingCount(): number {
    return this.#main.creatingCount
  }

  /** The error for a new job, if a default limit of the cluster could delete the job while it waits. */
  get hazard(): SluiceError | undefined {
    return this.#hazardOf(this.#main, 'jobs', 'while they wait')
  }

  /** The error for `updateData()`, if a default limit of the cluster could delete the new data. */
  get dataHazard(): SluiceError | undefined {
    return this.#hazardOf(this.#sides.notes, 'updates of data', 'before their jobs run')
  }

  async group(): Promise<Group> {
    const path = `/topics/${this.#main.name}/groups/${this.#native.group}`
    return (await this.#sluice.request('GET', path)) as unknown as Group
  }

  /**
   * Inspects the queue, and repairs it if needed. Returns the parts that have been created again or restored since the
   * previous call.
   */
  async verify(): Promise<QueuePart[]> {
    await this.#inspect()
    const rejected = this.#rejected
    const isFutile = rejected?.situation === this.#situation && performance.now() < rejected.at + REJECTED_MS
    const isFlawed = (topic: ManagedTopic): boolean =>
      this.#lacks(topic) || (topic.isRecorded && topic.isIncomplete)
    const needsRepair =
      this.#lacksGroup || this.#isGroupIncomplete || this.#main.acceptsPeriod || this.#topics.some(isFlawed)
    if (needsRepair && !isFutile) await this.#repair()
    if (this.#group !== 'missing') this.#openedLineage = this.#main.lineage
    this.#warn()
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
    this.hasKeptFailedJobs = true
    this.#warnOnce(
      'SLUICE_BULLMQ_JOBS_KEPT',
      `Queue ${this.#main.name} keeps its failed jobs despite "removeOnFail": ${(error as Error).message}`,
    )
  }

  close(): void {
    for (const topic of this.#topics) topic.close()
  }

  get #topics(): ManagedTopic[] {
    return [this.#main, ...Object.values(this.#sides)]
  }

  /** Returns whether a topic must be created. An older queue gets its logs topic with its first row, which saves a partition. */
  #lacks(topic: ManagedTopic): boolean {
    const { logs, notes } = this.#sides
    return topic.isMissing && (topic !== logs || this.#main.isRecorded || this.lacksTopic || notes.isMissing)
  }

  /** Whether this process is opening the main topic: for the first time, or after a deletion or a restore. */
  get #isOpening(): boolean {
    return this.#main.lineage !== this.#openedLineage
  }

  get #lacksGroup(): boolean {
    return this.#group === 'missing' && !this.lacksTopic && (this.workers.size > 0 || this.#isOpening)
  }

  /** Whether a worker has created the group in the backend's topic, and no request has set its attempts. */
  get #isGroupIncomplete(): boolean {
    const group = this.#group
    return (
      this.#main.isRecorded &&
      typeof group !== 'string' &&
      group.unset_settings?.includes('deliveries_max') === true
    )
  }

  /** A summary of the queue's state, which changes whenever a rejected repair could have another result. */
  get #situation(): string {
    const [hasJob, hasWorker] = [
      this.lacksTopic && this.addingCount > 0,
      this.#lacksGroup && this.workers.size > 0,
    ]
    return JSON.stringify([this.#identities, this.#lacksGroup, hasJob, hasWorker])
  }

  /** Returns whether a default limit can delete what is stored in a topic. Only the queue's group protects its jobs. */
  #isExposed(topic: ManagedTopic): boolean {
    const isProtected = topic === this.#main && topic.keepsJobs && this.#group !== 'missing'
    return topic.defaultLimits.length > 0 && !isProtected
  }

  #hazardOf(topic: ManagedTopic, what: string, when: string): SluiceError | undefined {
    if (!topic.isRecorded || !this.#isExposed(topic)) return undefined
    const { defaultLimits } = topic
    const names = [this.#main, this.#sides.notes]
      .filter((one) => one.isRecorded && this.#isExposed(one))
      .map(({ name }) => `topic ${name}`)
    const text = `Queue ${this.#main.name} accepts no ${what}, because the cluster's default ${defaultLimits.join(' and ')} could delete them ${when}. ${this.#advice} Or set or remove that limit in ${names.join(' and ')}.`
    return new SluiceError('FORBIDDEN', text, { retriable: false, outcome: 'no' })
  }

  get #identities(): Record<QueuePart, string | undefined> {
    const { notes, events, logs } = this.#sides
    const [group, { lineage }] = [this.#group, this.#main]
    const jobs = typeof group === 'string' ? lineage : `${lineage}/${group.consumer_id}`
    return { jobs, notes: notes.lineage, events: events.lineage, logs: logs.lineage }
  }

  get #advice(): string {
    return `To create or repair the queue, run "await new Queue(name).waitUntilReady()" once with an access key that has the scope admin:${this.#main.name}*. A repair needs topics that were created at feature level 11.`
  }

  async #inspect(): Promise<void> {
    const found = this.group()
      .catch(ignoring('TOPIC_NOT_FOUND', 'GROUP_NOT_FOUND'))
      .then((group) => group ?? ('missing' as const), ignoring('FORBIDDEN'))
    const [group] = await Promise.all([found, ...this.#topics.map((topic) => topic.inspect())])
    this.#group = group ?? 'hidden'
  }

  async #repair(): Promise<void> {
    const rejections: unknown[] = []
    const tolerate = (error: unknown): void => {
      ignoring('FORBIDDEN')(error)
      rejections.push(error)
    }
    const create = async (topic: ManagedTopic): Promise<void> => {
      if (!topic.isMissing) return
      await topic.create().catch((error: unknown) => {
        tolerate(error)
        return topic !== this.#main || this.addingCount > 0 ? topic.createBare().catch(tolerate) : undefined
      })
    }
    const { notes, events, logs } = this.#sides
    const lacksLogs = this.#lacks(logs)
    await Promise.all([this.#main, notes, events].map(create))
    // A group that was replaced or deleted by force stays deleted. Jobs can still be added, and each worker emits the error.
    if (this.#lacksGroup)
      await this.#createGroup().catch((error: unknown) =>
        codeOf(error) === 'START_REQUIRED' ? rejections.push(error) : tolerate(error),
      )
    else if (this.#isGroupIncomplete) await this.#createGroupWith(GROUP_DEFAULTS).catch(tolerate)
    await this.#main.inspect()
    // If nothing has set how long the topic keeps acknowledged messages, that becomes one day. A worker without `admin`
    // cannot set it when it creates the group.
    await this.#main.repair(this.#main.acceptsPeriod ? DAY_MS : undefined).catch(tolerate)
    // Any failure to create the logs topic is tolerated, as at the partition limit, because jobs run without it. The
    // first log row creates the topic, and a missing one reads as empty.
    if (lacksLogs) await logs.create().catch((error: unknown) => void rejections.push(error))
    await Promise.all([notes, events, logs].map((topic) => topic.repair().catch(tolerate)))
    await this.#inspect()
    this.#rejected = rejections.length > 0 ? { situation: this.#situation, at: performance.now() } : undefined
  }

  /**
   * Creates the group with a retention period for completed jobs, which needs `admin`. Without that scope, a worker
   * creates the group without it, and with the native defaults unless the backend has created the topic. If the group replaces a deleted one, the broker gives it the deleted
   * group's period. It gets none if an operator has chosen a retention for a topic that still lacks its settings.
   */
  async #createGroup(): Promise<void> {
    const { isRecorded, isIncomplete, acceptsPeriod, periodMs } = this.#main
    const isChosen = isRecorded && isIncomplete && !acceptsPeriod && periodMs === 0
    const period = this.#isOpening && !isChosen && { retentionAckedMs: Math.max(periodMs, DAY_MS) }
    await this.#createGroupWith({ ...GROUP_DEFAULTS, ...period }).catch((error: unknown) => {
      if (codeOf(error) !== 'FORBIDDEN' || this.workers.size === 0) throw error
      return this.#createGroupWith(isRecorded ? GROUP_DEFAULTS : {})
    })
  }

  async #createGroupWith(options: QueueOptions): Promise<void> {
    await this.#native
      .create({ ...options, ifMissing: true })
      // Another program can have created the group meanwhile, with another way of acknowledging.
      .catch(ignoring('GROUP_MISMATCH'))
  }

  #warn(): void {
    const isRejected = this.#rejected !== undefined
    const names = this.#topics
      .filter((topic) => topic.isIncomplete || (this.#lacks(topic) && isRejected))
      .map(({ name }) => name)
    if (names.length > 0)
      this.#warnOnce(
        'SLUICE_BULLMQ_INCOMPLETE',
        `Queue ${this.#main.name} lacks its settings in ${names.join(', ')}, so its data can be kept for too long or too briefly. ${this.#advice}`,
      )
    const limited = [this.#main, this.#sides.notes]
      .filter((topic) => !topic.isRecorded && this.#isExposed(topic))
      .map(({ name }) => name)
    if (limited.length > 0)
      this.#warnOnce(
        'SLUICE_BULLMQ_DEFAULT_RETENTION',
        `The cluster's default retention can delete the waiting jobs of queue ${this.#main.name}, or their data. Set or remove its limits in ${limited.join(' and ')}.`,
      )
  }

  #warnOnce(code: string, text: string): void {
    if (!this.#warned.has(code)) process.emitWarning(text, { type: 'SluiceWarning', code })
    this.#warned.add(code)
  }
}
