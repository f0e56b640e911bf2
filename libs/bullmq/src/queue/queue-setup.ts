import { type Queue, type Sluice, SluiceError } from '@sluice/client'
import { ignoring } from '../errors.js'
import { ManagedTopic } from './managed-topic.js'
import { DAY_MS } from './side-topic.js'

export interface Group {
  readonly consumer_id: number
  readonly paused?: boolean
  readonly settings: { readonly deliveries_max: number; readonly rate_limit?: number | null }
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
 */
export class QueueSetup {
  readonly #sluice: Sluice
  readonly #native: Queue
  readonly #main: ManagedTopic
  readonly #sides: SideTopics
  /** A group is `hidden` if the access key lacks the scope `consume`. */
  #group: Group | 'missing' | 'hidden' = 'missing'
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
    const { name, defaultLimits } = this.#main
    if (defaultLimits.length === 0) return undefined
    const text = `Queue ${name} accepts no jobs, because the cluster's default ${defaultLimits.join(' and ')} could delete them while they wait. ${this.#advice} Or give the topic a retention of its own.`
    return new SluiceError('FORBIDDEN', text, { retriable: false, outcome: 'no' })
  }

  async group(): Promise<Group> {
    const path = `/topics/${this.#main.name}/groups/${this.#native.group}`
    return (await this.#sluice.request('GET', path)) as unknown as Group
  }

  /** Returns the parts that have been created again or restored since the previous call. */
  async verify(): Promise<QueuePart[]> {
    await this.#inspect()
    const rejected = this.#rejected
    const isFutile =
      rejected?.identities === JSON.stringify(this.#identities) &&
      performance.now() < rejected.at + REJECTED_MS
    const isSound = this.#flawedTopics.length === 0 && this.#group !== 'missing'
    if (!isFutile && !(isSound && this.#offered === this.#identities.jobs)) await this.#repair()
    return (Object.entries(this.#identities) as [QueuePart, string | undefined][]).flatMap(
      ([part, identity]) => {
        const known = this.#known.get(part)
        if (identity === undefined || identity === known) return []
        this.#known.set(part, identity)
        return known === undefined ? [] : [part]
      },
    )
  }

  /**
   * Gives a job without `attempts` one attempt, unless a request has set the group's limit. Only a BullMQ worker asks for
   * that, because a `Queue` can also feed or inspect a queue of native workers.
   */
  async limitAttempts(): Promise<void> {
    if (typeof this.#group === 'string' || this.#group.settings.deliveries_max === 1) return
    await this.#native.create({ maxDeliveries: 1, ifMissing: true }).catch(ignoring('UNSUPPORTED_VERSION'))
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
    return this.#topics.filter((topic) => topic.isMissing || topic.isIncomplete)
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
      const isNew = await topic.create().catch(tolerate)
      // The first log row creates its topic, and a missing one reads as empty.
      if (isNew === undefined && topic !== this.#sides.logs) await topic.createBare().catch(tolerate)
      else if (isNew === false) await topic.inspect()
      return isNew === true
    }
    await Promise.all(
      this.#topics.map(async (topic) => {
        const isNew = await create(topic)
        // The group comes first, because it accepts no period once a request has changed the topic's retention.
        if (topic === this.#main) await this.#createGroup(isNew).catch(tolerate)
        await topic.repair().catch(tolerate)
      }),
    )
    await this.#inspect()
    this.#offered = this.#identities.jobs
    const isRejected = rejections.length > 0
    this.#rejected = isRejected
      ? { identities: JSON.stringify(this.#identities), at: performance.now() }
      : undefined
    if (isRejected) this.#warn()
  }

  /** Creates the group, or offers an existing one the period that a key without `admin` could not give it. */
  async #createGroup(isNewTopic: boolean): Promise<void> {
    if (this.#group === 'hidden') return
    const isMissing = this.#group === 'missing'
    // A new topic has the day as its own period. That of another topic may be a default or a second group's, which can fall.
    const period = isNewTopic ? {} : { retentionAckedMs: DAY_MS }
    try {
      await this.#native.create({ ...(isMissing && GROUP_DEFAULTS), ...period, ifMissing: true })
    } catch (error) {
      ignoring('FORBIDDEN', 'UNSUPPORTED_VERSION')(error)
      if (!isMissing) return
      if ((error as SluiceError).code === 'FORBIDDEN')
        await this.#native.create({ ...GROUP_DEFAULTS, ifMissing: true })
      else await this.#createGroupAtLevel10(isNewTopic)
    }
  }

  /** Below feature level 11, a group's period replaces that of its topic, so it must not be the shorter one. */
  async #createGroupAtLevel10(isNewTopic: boolean): Promise<void> {
    const { retentionAckedMs } = await this.#sluice.describeTopic(this.#main.name)
    const period = isNewTopic ? {} : { retentionAckedMs: Math.max(retentionAckedMs ?? 0, DAY_MS) }
    await this.#native.create({ ...GROUP_DEFAULTS, ...period })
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
