import { type Message, type Queue, Sluice, SluiceError, type SluiceOptions } from '@sluice/client'
import { delay, type Random } from '@sluice/foundation'
import { SimulatedBackups } from '../../simulation/simulated-backups.js'
import type { SimulatedCluster } from '../../simulation/simulated-cluster.js'
import type { World } from '../../simulation/world/world.js'
import { pick } from '../pick.js'
import { Finding, Journal } from '../swarm/journal.js'
import type { Attempt, Call, Confirmation, HookCall, Intent, Job, Service } from './history.js'

/** The shorter one ends during most crashes. */
const COMMAND_TIMEOUTS_MS = [1500, 60_000]
const MISSING = ['TOPIC_NOT_FOUND', 'GROUP_NOT_FOUND']

/** One seed's cluster, enabled features and history. */
export class QueueRun {
  readonly world: World
  readonly cluster: SimulatedCluster
  readonly random: Random
  readonly enabled: ReadonlySet<string>
  readonly journal: Journal
  readonly backups: SimulatedBackups
  readonly services: Service[] = []
  readonly topics = ['urgent', 'bulk']
  /** The topics in which a group may be missing, until the next observation. */
  readonly newTopics = new Set(this.topics)
  /** The topics that have ever been deleted. Their dead letters remain, but have lost their consumers. */
  readonly deletedTopics = new Set<string>()
  /** The jobs that the cluster should know, by name. */
  readonly jobs = new Map<string, Job>()
  /** The jobs that were removed with their topic, or by a restore. */
  readonly erasedJobs: Job[] = []
  readonly jobsById = new Map<string, Job>()
  /** The messages that a worker has received although they are not in `jobs`. */
  readonly strayNames: string[] = []
  readonly attempts = new WeakMap<Message, Attempt>()
  /** The calls that have ended since the latest observation. */
  calls: Call[] = []
  /** The start of the first crash since the latest observation. */
  crashedAt = Infinity
  jobCount = 0
  /** Waits for the end of any crash. */
  client!: Sluice
  /** Sends the commands. */
  operator!: Sluice

  constructor(
    world: World,
    cluster: SimulatedCluster,
    enabled: ReadonlySet<string>,
    say: (text: string) => void,
  ) {
    this.world = world
    this.cluster = cluster
    this.random = world.newRandom()
    this.enabled = enabled
    this.journal = new Journal(say)
    this.backups = new SimulatedBackups(world, cluster)
  }

  chance(share: number): boolean {
    return this.random.next() < share
  }

  /** Returns true with the probability `share`, if the seed has enabled the feature. */
  uses(feature: string, share = 1): boolean {
    return this.enabled.has(feature) && this.chance(share)
  }

  /** Starts an action at a random time within `ms`. */
  async within<Result>(ms: number, action: () => Promise<Result>): Promise<Result> {
    await delay(this.random.below(ms))
    return action()
  }

  /** Runs an action with new clients, which remember no deleted topic and no lost connection. */
  async connected<Result>(action: () => Promise<Result>): Promise<Result> {
    const timeoutMs = pick(this.random, COMMAND_TIMEOUTS_MS)
    this.client = new Sluice(this.cluster.url, {
      onRetry() {},
      ...(this.enabled.has('hooks') && this.#hooks()),
    })
    this.operator = new Sluice(this.cluster.url, { timeoutMs, onRetry() {} })
    const result = await action()
    await Promise.all([this.client.close(), this.operator.close()])
    return result
  }

  queueOf({ group, topics }: Service, client = this.operator): Queue {
    return client.queue(weightsOf(topics), { group })
  }

  /** Sends a command, and records its time and outcome. */
  async call(intent: Intent, send: () => Promise<Confirmation>): Promise<void> {
    const subject = { message: intent.job?.name }
    const text = `${intent.service.group}: ${intent.text}`
    const startedAt = Date.now()
    this.journal.add(subject, `${text} starts`)
    try {
      const confirmation = await send()
      this.journal.add(subject, `${text} -> ${JSON.stringify(confirmation)}`)
      this.calls.push({ ...intent, ...confirmation, startedAt, endedAt: Date.now(), outcome: 'confirmed' })
    } catch (error) {
      if (!(error instanceof SluiceError)) throw error
      this.journal.add(subject, `${text} -> ${error.code}, outcome ${error.outcome}`)
      this.calls.push({ ...intent, startedAt, endedAt: Date.now(), outcome: error.outcome })
      if (!this.#isExpected(intent, error)) {
        const check = intent.effect === 'create' ? 'create-fails' : 'command-fails'
        throw new Finding(check, subject, `${text} fails with ${error.code}: ${error.message}`)
      }
    }
  }

  /** Like `call`, for a command whose response confirms no jobs. */
  send(intent: Intent, send: () => Promise<unknown>): Promise<void> {
    return this.call(intent, () => send().then(() => ({})))
  }

  #hooks(): SluiceOptions {
    const record = (name: HookCall['name']) => async (message: Message) => {
      const { deliveryCount, isLastAttempt } = message
      const status = await this.client
        .job(message)
        .status()
        .catch(() => undefined)
      this.journal.add({ message: message.text }, `${message.group}: ${name} finds it ${status?.state}`)
      this.attempts
        .get(message)
        ?.hooks.push({ name, deliveryCount, isLastAttempt, status, endedAt: Date.now() })
    }
    return { onCompleted: record('onCompleted'), onFailed: record('onFailed') }
  }

  #isExpected({ effect, topics, rejections = [] }: Intent, { code }: SluiceError): boolean {
    const mayBeMissing = effect !== 'create' && topics.some((topic) => this.newTopics.has(topic))
    if (MISSING.includes(code)) return mayBeMissing || rejections.includes(code)
    return rejections.includes(code) || (this.crashedAt < Infinity && code !== 'GROUP_MISMATCH')
  }
}

export function weightsOf(topics: readonly string[]): Record<string, number> {
  return Object.fromEntries(topics.map((topic, index) => [topic, topics.length - index]))
}
