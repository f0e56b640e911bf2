import { Sluice, SluiceError } from '@sluice/client'
import { API, type ResponseOf } from '@sluice/contracts'
import { delay, invariant, type Random } from '@sluice/foundation'
import { RUNNING_LEVELS } from '@sluice/metadata'
import type { BlockingSession } from '../../simulation/postgres/blocking-session.js'
import { SimulatedBackups } from '../../simulation/simulated-backups.js'
import type { SimulatedCluster } from '../../simulation/simulated-cluster.js'
import type { World } from '../../simulation/world/world.js'
import { type OperationId, USAGES } from './features/operations.js'
import { drawFields, type Fields, optionsIn } from './features/option-sets.js'
import { type OptionKind, OPTIONS, type OptionTable } from './features/options.js'
import { UsedPairs } from './features/pairs.js'
import { Journal, type Subject } from './journal.js'
import type { Group, Message, Topic } from './ledger.js'

export interface Lease {
  readonly group: Group
  readonly message: Message
  readonly ackId: string
  readonly attempt: number
  /** The group had `max_stalls` at this delivery. */
  readonly hasStallLimit: boolean
  /** An ack is certain to complete the job only before this time. A seek sets it to 0. */
  validUntil: number
}

export interface Backup {
  readonly directory: string
  /** The model at the start of the backup, and after each step during it. */
  readonly ledgers: readonly (readonly Topic[])[]
}

/** The feature with which a cluster starts at the level of the previous release. */
export const PREVIOUS_LEVEL = 'previousLevel'

/** Covers the elections after a jump in time. */
const AFTER_JUMP_MS = 3000
const UNLOGGED_FIELDS = new Set(['topic', 'topic_name', 'consumer_id', 'producer_id', 'ack_ids'])

/** One seed's cluster, enabled features and model. */
export class Swarm {
  readonly world: World
  readonly cluster: SimulatedCluster
  readonly random: Random
  readonly enabled: ReadonlySet<string>
  readonly journal: Journal
  readonly backups: SimulatedBackups
  readonly pairs = new UsedPairs()
  topics: Topic[] = []
  /** The deliveries that no worker has settled. */
  leases: Lease[] = []
  lastBackup: Backup | undefined
  /** The application's database, once an inbox has used it. A restore of the cluster does not change it. */
  database: BlockingSession | undefined
  featureLevel: number
  messageCount = 0
  restoreCount = 0
  #client: Sluice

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
    this.featureLevel = firstLevelOf(enabled)
    this.journal = new Journal(say)
    this.backups = new SimulatedBackups(world, cluster)
    this.#client = this.#connect()
  }

  chance(share: number): boolean {
    return this.random.next() < share
  }

  oneOf<Item>(items: readonly Item[]): Item | undefined {
    return items[this.random.below(items.length)]
  }

  /** Returns one of these features if the seed has enabled any, with the probability `share`. */
  maybeOneOf<Name extends string>(
    features: Readonly<Record<Name, unknown>>,
    share: number,
  ): Name | undefined {
    const names = (Object.keys(features) as Name[]).filter((name) => this.enabled.has(name))
    return this.chance(share) ? this.oneOf(names) : undefined
  }

  /** Draws some of the seed's enabled options. */
  options(kind: OptionKind, topic: string): Fields {
    const table: OptionTable = OPTIONS[kind]
    const candidates = Object.keys(table).filter((name) => this.enabled.has(`${kind}.${name}`))
    return drawFields(this.random, table, candidates, topic)
  }

  /** Sends a request without recording it. `fields` include the parameters of the path. */
  async request<Id extends OperationId>(id: Id, fields: Fields = {}): Promise<ResponseOf<Id>> {
    const { method, path: template } = API[id]
    const path = template.replaceAll(/\{(\w+)\}/g, (_, name: string) =>
      encodeURIComponent(String(fields[name])),
    )
    const rest = Object.entries(fields).filter(
      ([name, value]) => value !== undefined && !template.includes(`{${name}}`),
    )
    const response = await (method === 'GET' || method === 'DELETE'
      ? this.#client.request(
          method,
          `${path}?${rest.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join('&')}`,
        )
      : this.#client.request(method, path, Object.fromEntries(rest)))
    return response as ResponseOf<Id>
  }

  /** Sends a request, and records it in the journal and the coverage. */
  async send<Id extends OperationId>(
    id: Id,
    fields: Fields,
    subject: Subject,
    label = '',
  ): Promise<ResponseOf<Id>> {
    const usage = USAGES[id]
    invariant(typeof usage === 'object', `USAGES describes the operation ${id}`)
    const shown = Object.entries(fields)
      .filter(([name, value]) => value !== undefined && !UNLOGGED_FIELDS.has(name))
      .map(([name, value]) => `${name}=${JSON.stringify(value).replaceAll('"', '')}`)
    const text = [id, label, ...shown].filter((part) => part !== '').join(' ')
    const response = await this.request(id, fields).catch((error: unknown) => {
      if (error instanceof SluiceError)
        this.journal.add(subject, `${text} -> ${error.code}: ${error.message}`)
      throw error
    })
    this.journal.add(subject, text)
    for (const kind of usage.options ?? [])
      for (const topic of subject.topic === undefined ? this.topics.map(({ name }) => name) : [subject.topic])
        this.pairs.add(topic, optionsIn(kind, fields))
    return response
  }

  /** Like `send`, for a request with the group's consumer id. */
  sendAs<Id extends OperationId>(
    group: Group,
    id: Id,
    fields: Fields = {},
    message?: Message,
  ): Promise<ResponseOf<Id>> {
    return this.send(
      id,
      { ...addressOf(group), ...fields },
      { topic: group.topic, message: message?.name },
      group.name,
    )
  }

  async jump(ms: number): Promise<void> {
    this.world.skip(ms)
    await delay(AFTER_JUMP_MS)
    await this.cluster.untilReady()
  }

  /** Replaces the client, so that no request is lost on a connection to a killed process. */
  async reconnect(): Promise<void> {
    await this.#client.close()
    this.#client = this.#connect()
  }

  #connect(): Sluice {
    return new Sluice(this.cluster.url, {
      onRetry(error) {
        if (error.code === 'GROUP_NOT_EMPTY') throw error
      },
    })
  }
}

export function firstLevelOf(enabled: ReadonlySet<string>): number {
  return enabled.has(PREVIOUS_LEVEL) ? RUNNING_LEVELS.min : RUNNING_LEVELS.max
}

export function addressOf({ id, topic }: Pick<Group, 'id' | 'topic'>): Fields {
  return { consumer_id: id, topic_name: topic }
}

/** Rethrows any error except a rejection, which must have changed nothing. */
export function ignoreRejection(error: unknown): undefined {
  if (!(error instanceof SluiceError) || error.outcome !== 'no') throw error
  return undefined
}
