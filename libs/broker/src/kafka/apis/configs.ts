import { Task } from '@sluice/foundation'
import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  ErrorCode,
  INCREMENTAL_ALTER_CONFIGS,
  type RequestOf,
} from '@sluice/kafka-protocol'
import type { TopicInfo } from '@sluice/metadata'
import { handle, type Handler, type RequestContext } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import { attempt, type Failure, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import { brokerConfigsOf } from './broker-configs.js'
import { TOPIC_CONFIGS } from './config-table.js'
import { itemsOf } from './config-types.js'
import {
  alterationOf,
  checkLength,
  type ConfigEntry,
  configsOf,
  isList,
  overridesOf,
} from './topic-configs.js'

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

type DescribeRequest = RequestOf<typeof DESCRIBE_CONFIGS>
type Edit = RequestOf<typeof INCREMENTAL_ALTER_CONFIGS>['resources'][number]['configs'][number]
/** Returns the entries to change, given those that are set. Null restores the default. */
type Edits<Entry> = (
  entries: readonly Entry[],
  overrides: ReadonlyMap<string, string>,
) => ReadonlyMap<string, string | null>
type Result = Resource & Partial<Failure>

interface AlterRequest<Entry> {
  readonly resources: readonly (Resource & { readonly configs: readonly Entry[] })[]
  readonly validateOnly: boolean
}

const TOPIC = 2
const BROKER = 4
/** The most resources in one request. A response to DescribeConfigs is much larger than its request. */
const RESOURCES_MAX = 10_000
const ENTRIES_MAX = 2 * TOPIC_CONFIGS.size
const CONFIG_WORK = 'Kafka configs'
const CONCURRENT_CHANGES_MAX = 32
const Operation = { SET: 0, DELETE: 1, APPEND: 2, SUBTRACT: 3 } as const
const TOO_MANY: Failure = {
  errorCode: ErrorCode.INVALID_REQUEST,
  errorMessage: `A request can have at most ${RESOURCES_MAX} resources.`,
}

export function configHandlers(parts: KafkaParts): readonly Handler[] {
  const configs = new Configs(parts)
  return [
    handle(DESCRIBE_CONFIGS, async (request, context) => ({
      results: await configs.describe(request, context),
    })),
    handle(ALTER_CONFIGS, async (request, context) => ({
      responses: await configs.alter(
        request,
        context,
        (entries, overrides) =>
          new Map([
            ...Array.from(overrides.keys(), (name) => [name, null] as const),
            ...entries.map(({ name, value }) => [name, value] as const),
          ]),
      ),
    })),
    handle(INCREMENTAL_ALTER_CONFIGS, async (request, context) => ({
      responses: await configs.alter(request, context, (edits, overrides) => {
        const values = new Map(edits.map((edit) => [edit.name, edited(edit, overrides)]))
        if (values.size < edits.length) throw invalid('The request changes an entry twice.')
        return values
      }),
    })),
  ]
}

/** A response has one result for each resource, however often the request names it. */
class Configs {
  readonly #parts: KafkaParts
  /** Topics share their default entries, and so do their forms with a synonym. */
  readonly #withSynonym = new WeakMap<ConfigEntry, ConfigEntry>()

  constructor(parts: KafkaParts) {
    this.#parts = parts
  }

  async describe(
    { resources, includeSynonyms }: DescribeRequest,
    { access, tenant }: RequestContext,
  ): Promise<readonly Result[]> {
    const groups = byResource(resources)
    if (groups.length > RESOURCES_MAX) return groups.map((group) => resultOf(group, TOO_MANY))
    const unavailable = await this.#refresh()
    const task = new Task(CONFIG_WORK, { owner: tenant })
    const results: Result[] = []
    for (const group of groups) {
      if (task.isDue(TOPIC_CONFIGS.size)) await task.yield()
      const result = await attempt(() => {
        const entries = selected(this.#entriesOf(group[0]!, access, unavailable), group)
        return { configs: includeSynonyms ? entries.map((entry) => this.#addSynonym(entry)) : entries }
      })
      results.push(resultOf(group, result))
    }
    return results
  }

  async alter<Entry>(
    { resources, validateOnly }: AlterRequest<Entry>,
    { access, signal, tenant }: RequestContext,
    edits: Edits<Entry>,
  ): Promise<readonly Result[]> {
    const { topics, clock } = this.#parts
    const groups = byResource(resources)
    if (groups.length > RESOURCES_MAX) return groups.map((group) => resultOf(group, TOO_MANY))
    let unavailable = await this.#refresh()
    const alterOne = async (group: typeof resources): Promise<undefined> => {
      const { resourceType, resourceName: name, configs } = group[0]!
      if (resourceType !== TOPIC)
        throw invalid(
          'Only the configuration of topics can be changed. Brokers read theirs from the environment.',
        )
      access.check('admin', name)
      if (group.length > 1) throw invalid('The request names this topic twice.')
      if (configs.length > ENTRIES_MAX)
        throw invalid(`A request can change at most ${ENTRIES_MAX} entries of a topic.`)
      if (unavailable !== undefined) throw new KafkaError(unavailable.errorCode, unavailable.errorMessage)
      const topic = this.#topicNamed(name)
      const change = alterationOf(topic, edits(configs, overridesOf(topic)))
      if (!validateOnly)
        await topics.propose({
          kind: 'alter-topic',
          at: clock.now(),
          topic: name,
          ...change,
          by: access.name,
        })
      return undefined
    }
    const task = new Task(CONFIG_WORK, { owner: tenant })
    const results: Result[] = []
    while (results.length < groups.length && !signal.aborted) {
      const step = groups.slice(results.length, results.length + CONCURRENT_CHANGES_MAX)
      if (task.isDue(step.length * TOPIC_CONFIGS.size)) await task.yield()
      const failures = await Promise.all(step.map((group) => attempt(() => alterOne(group))))
      // The remaining changes would each wait for the same timeout.
      unavailable ??= failures.find((failure) => failure?.errorCode === ErrorCode.REQUEST_TIMED_OUT)
      results.push(...step.map((group, i) => resultOf(group, failures[i])))
    }
    return results
  }

  #entriesOf(
    { resourceType, resourceName }: Resource,
    access: KafkaAccess,
    unavailable: Failure | undefined,
  ): readonly ConfigEntry[] {
    if (resourceType === TOPIC) {
      access.check('describe', resourceName)
      return configsOf(this.#topicNamed(resourceName, unavailable), this.#parts.config.messageBytesMax)
    }
    if (resourceType !== BROKER) throw invalid('Only topics and brokers have a configuration.')
    if (!access.mayView)
      throw new KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, 'This request needs the scope view.')
    // The empty name stands for the defaults that were changed at run time, and there are none.
    if (resourceName === '') return []
    const broker = this.#parts.source.state.broker(Number(resourceName))
    if (broker === undefined || String(broker.id) !== resourceName)
      throw invalid(`Broker ${resourceName.slice(0, 100)} does not exist.`)
    return brokerConfigsOf(this.#parts, broker.id)
  }

  /** @param unavailable the failure to refresh the metadata, after which an unknown topic may still exist */
  #topicNamed(name: string, unavailable?: Failure): TopicInfo {
    const topic = this.#parts.topics.named(name)
    if (topic !== undefined) return topic
    throw new KafkaError(
      unavailable?.errorCode ?? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      unavailable?.errorMessage ?? `Topic ${name.slice(0, 200)} does not exist.`,
    )
  }

  #refresh(): Promise<Failure | undefined> {
    return attempt(() => this.#parts.topics.refresh().then(() => undefined))
  }

  #addSynonym(entry: ConfigEntry): ConfigEntry {
    const known = this.#withSynonym.get(entry)
    if (known !== undefined) return known
    const full = {
      ...entry,
      synonyms: [{ name: entry.name, value: entry.value, source: entry.configSource }],
    }
    this.#withSynonym.set(entry, full)
    return full
  }
}

function byResource<Item extends Resource>(items: readonly Item[]): readonly (readonly Item[])[] {
  const groups = new Map<string, Item[]>()
  for (const item of items) {
    const key = `${item.resourceType}/${item.resourceName}`
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [item])
    else group.push(item)
  }
  return [...groups.values()]
}

function resultOf([resource]: readonly Resource[], fields: object | undefined): Result {
  return { resourceType: resource!.resourceType, resourceName: resource!.resourceName, ...fields }
}

/** Returns the entries that any mention of a resource asks for. One without keys asks for all. */
function selected(
  entries: readonly ConfigEntry[],
  mentions: DescribeRequest['resources'],
): readonly ConfigEntry[] {
  const lists = mentions.map(({ configurationKeys }) => configurationKeys ?? [])
  if (lists.some((keys) => keys.length === 0)) return entries
  const wanted = new Set(lists.flat())
  return entries.filter(({ name }) => wanted.has(name))
}

function invalid(message: string): KafkaError {
  return new KafkaError(ErrorCode.INVALID_REQUEST, message)
}

/** Returns the value of an entry after an incremental change. */
function edited(
  { name, configOperation, value }: Edit,
  overrides: ReadonlyMap<string, string>,
): string | null {
  if (configOperation === Operation.SET) return value
  if (configOperation === Operation.DELETE) return null
  if (!isList(name) || (configOperation !== Operation.APPEND && configOperation !== Operation.SUBTRACT))
    throw new KafkaError(
      ErrorCode.INVALID_CONFIG,
      `The operation ${configOperation} is not possible for ${name.slice(0, 100)}.`,
    )
  checkLength(name, value ?? '')
  const before = itemsOf(overrides.get(name) ?? (name === 'cleanup.policy' ? 'delete' : ''))
  const given = itemsOf(value ?? '')
  const after =
    configOperation === Operation.APPEND
      ? [...before, ...given]
      : before.filter((item) => !given.includes(item))
  return [...new Set(after)].join(',')
}
