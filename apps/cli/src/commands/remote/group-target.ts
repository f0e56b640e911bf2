import { type Sluice, SluiceError } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { type Command, Option } from 'commander'

export interface TargetFlags {
  readonly topic?: string
  readonly protocol?: 'sluice' | 'kafka'
}

export type ListedConsumer = ResponseOf<'listGroups'>['groups'][number]

export const KAFKA_UNCHANGED =
  'A Kafka group has the same name, and is unchanged. Select it with --protocol kafka.'

/** The group that a command changes. Each subscription has the fields that identify it in a request. */
interface GroupTarget {
  readonly isKafka: boolean
  readonly subscriptions: readonly { readonly topic_name: string; readonly consumer_id?: number }[]
  /** The group in each of those topics, unless it is a Kafka group. */
  readonly consumers: readonly ListedConsumer[]
  /** True if the command leaves a Kafka group with the same name unchanged, and did not ask for that. */
  readonly hidesKafkaGroup: boolean
}

export function withTopic(command: Command): Command {
  return command.argument('<group>').option('--topic <name>', 'apply only to this topic')
}

export function kafkaPathOf(group: string): string {
  return `/kafka-groups/${encodeURIComponent(group)}`
}

export function withProtocol(command: Command): Command {
  const description = 'kind of group (default: sluice, or kafka if only a Kafka group has the name)'
  return command.addOption(new Option('--protocol <kind>', description).choices(['sluice', 'kafka']))
}

/** Finds a group with its subscriptions: one per topic, or only the one for `--topic`. Throws if there is none. */
export async function groupTarget(
  sluice: Sluice,
  group: string,
  { topic, protocol }: TargetFlags,
): Promise<GroupTarget> {
  const own = protocol === 'kafka' ? [] : await sluiceConsumers(sluice, group)
  const kafka =
    protocol === 'sluice'
      ? undefined
      : await kafkaSubscriptions(sluice, group).catch((error: unknown) => {
          if (own.length > 0 || (error instanceof SluiceError && error.code === 'GROUP_NOT_FOUND'))
            return undefined
          throw error
        })
  const isKafka = own.length === 0 && kafka !== undefined
  const all = isKafka ? kafka : own.map((one) => ({ consumer_id: one.consumer_id, topic_name: one.topic }))
  const consumers = own.filter((one) => topic === undefined || one.topic === topic)
  const subscriptions = all.filter((one) => topic === undefined || one.topic_name === topic)
  if (subscriptions.length > 0 || (isKafka && topic === undefined))
    return { isKafka, subscriptions, consumers, hidesKafkaGroup: !isKafka && kafka !== undefined }
  const where = all.length === 0 ? '' : `; it consumes ${all.map((one) => one.topic_name).join(', ')}`
  const kind = protocol === 'kafka' ? 'Kafka group' : 'group'
  throw new Error(`there is no ${kind} ${group}${topic === undefined ? '' : ` in topic ${topic}`}${where}`)
}

async function sluiceConsumers(sluice: Sluice, group: string): Promise<readonly ListedConsumer[]> {
  const { groups } = await sluice.request('GET', '/groups')
  return (groups as readonly ListedConsumer[]).filter((one) => one.group === group)
}

async function kafkaSubscriptions(
  sluice: Sluice,
  group: string,
): Promise<GroupTarget['subscriptions'] | undefined> {
  const response = await sluice.request('GET', `/groups/${encodeURIComponent(group)}`)
  if (response['kafka_unavailable'] === true)
    throw new Error(`the coordinator of Kafka group ${group} did not respond: try again`)
  const found = response['kafka_group'] as ResponseOf<'getGroup'>['kafka_group']
  return found?.topics.map(({ topic }) => ({ topic_name: topic }))
}
