import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  ErrorCode,
  INCREMENTAL_ALTER_CONFIGS,
  type RequestOf,
} from '@sluice/kafka-protocol'
import { handle, type Handler } from '../handler.js'
import type { KafkaAccess } from '../kafka-access.js'
import { attempt, type Failure, KafkaError } from '../kafka-errors.js'
import type { KafkaParts } from '../kafka-parts.js'
import {
  alterationOf,
  type ConfigEntry,
  ConfigSource,
  configsOf,
  isList,
  overridesOf,
} from './topic-configs.js'

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

type Edit = RequestOf<typeof INCREMENTAL_ALTER_CONFIGS>['resources'][number]['configs'][number]
/** Returns the entries to change, given those that are set. Null restores the default. */
type Edits = (overrides: ReadonlyMap<string, string>) => ReadonlyMap<string, string | null>

const TOPIC = 2
const BROKER = 4
/** The most configurations in one response, which is much larger than its request. */
const DESCRIBED_MAX = 10_000
const Operation = { SET: 0, DELETE: 1, APPEND: 2, SUBTRACT: 3 } as const

/** Returns the handlers that read and change the configuration of topics, and read that of brokers. */
export function configHandlers(parts: KafkaParts): readonly Handler[] {
  const alterAll = async <Item extends Resource>(
    { resources, validateOnly }: { readonly resources: readonly Item[]; readonly validateOnly: boolean },
    access: KafkaAccess,
    editsOf: (resource: Item) => Edits,
  ): Promise<{ readonly responses: readonly (Resource & Partial<Failure>)[] }> => {
    const responses = []
    for (const resource of resources) {
      const { resourceType, resourceName } = resource
      const failure = await attempt(() => alter(parts, resource, editsOf(resource), { access, validateOnly }))
      responses.push({ resourceType, resourceName, ...failure })
    }
    return { responses }
  }
  return [
    handle(DESCRIBE_CONFIGS, async ({ resources, includeSynonyms }, { access }) => {
      await attempt(() => parts.topics.refresh())
      if (resources.length > DESCRIBED_MAX) {
        const errorMessage = `A request can describe at most ${DESCRIBED_MAX} resources.`
        return {
          results: resources.map((one) => ({ ...one, errorCode: ErrorCode.INVALID_REQUEST, errorMessage })),
        }
      }
      const results = []
      for (const { resourceType, resourceName, configurationKeys: keys } of resources) {
        const result = await attempt(async () => ({
          configs: (await describe(parts, { resourceType, resourceName }, access))
            .filter(({ name }) => keys === null || keys.length === 0 || keys.includes(name))
            .map((entry) => ({
              ...entry,
              synonyms: includeSynonyms ? [{ ...entry, source: entry.configSource }] : [],
            })),
        }))
        results.push({ resourceType, resourceName, ...result })
      }
      return { results }
    }),
    handle(ALTER_CONFIGS, (request, { access }) =>
      alterAll(
        request,
        access,
        ({ configs }) =>
          (overrides) =>
            new Map([
              ...Array.from(overrides.keys(), (name) => [name, null] as const),
              ...configs.map(({ name, value }) => [name, value] as const),
            ]),
      ),
    ),
    handle(INCREMENTAL_ALTER_CONFIGS, (request, { access }) =>
      alterAll(
        request,
        access,
        ({ configs }) =>
          (overrides) =>
            new Map(configs.map((edit) => [edit.name, edited(edit, overrides)])),
      ),
    ),
  ]
}

async function describe(
  { topics, config, source }: KafkaParts,
  { resourceType, resourceName }: Resource,
  access: KafkaAccess,
): Promise<readonly ConfigEntry[]> {
  if (resourceType === TOPIC) {
    access.check('describe', resourceName)
    return configsOf(await topics.find(resourceName), config)
  }
  if (resourceType !== BROKER)
    throw new KafkaError(ErrorCode.INVALID_REQUEST, 'Only topics and brokers have a configuration.')
  if (!access.mayView)
    throw new KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, 'This request needs the scope view.')
  // The empty name stands for the defaults that were changed at run time, and there are none.
  if (resourceName === '') return []
  if (source.state.broker(Number(resourceName)) === undefined)
    throw new KafkaError(ErrorCode.INVALID_REQUEST, `Broker ${resourceName} does not exist.`)
  return Object.entries({
    'auto.create.topics.enable': config.createsTopics,
    'broker.id': resourceName,
    'default.replication.factor': source.state.settings.replicationFactor,
    'delete.topic.enable': true,
    'log.cleanup.policy': 'delete',
    'log.retention.bytes': -1,
    'log.retention.ms': -1,
    'message.max.bytes': config.messageBytesMax,
    'num.partitions': config.defaultPartitions,
  }).map(([name, value]) => ({
    name,
    value: String(value),
    readOnly: true,
    isDefault: false,
    configSource: ConfigSource.STATIC_BROKER,
    configType: 0,
  }))
}

async function alter(
  { topics, config, clock }: KafkaParts,
  { resourceType, resourceName: name }: Resource,
  edits: Edits,
  { access, validateOnly }: { readonly access: KafkaAccess; readonly validateOnly: boolean },
): Promise<undefined> {
  if (resourceType !== TOPIC)
    throw new KafkaError(
      ErrorCode.INVALID_REQUEST,
      'Only the configuration of topics can be changed. Brokers read theirs from the environment.',
    )
  access.check('admin', name)
  await topics.refresh()
  const topic = await topics.find(name)
  const change = alterationOf(topic, edits(overridesOf(topic)), config)
  if (!validateOnly)
    await topics.propose({ kind: 'alter-topic', at: clock.now(), topic: name, ...change, by: access.name })
  return undefined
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
  const itemsOf = (list: string): readonly string[] =>
    list
      .split(',')
      .map((item) => item.trim())
      .filter((item) => item !== '')
  const before = itemsOf(overrides.get(name) ?? (name === 'cleanup.policy' ? 'delete' : ''))
  const given = itemsOf(value ?? '')
  const after =
    configOperation === Operation.APPEND
      ? [...before, ...given]
      : before.filter((item) => !given.includes(item))
  return [...new Set(after)].join(',')
}
