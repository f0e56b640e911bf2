import type { ResponseOf } from '@sluice/contracts'
import { invariant } from '@sluice/foundation'
import { Finding } from './journal.js'
import {
  addMessage,
  currentGroups,
  expectationOf,
  type Group,
  jobIdOf,
  type Message,
  messageAt,
  familyOf,
  type Topic,
  TOPIC_NAMES,
} from './ledger.js'
import type { Swarm } from './swarm.js'

export type StoredMessage = ResponseOf<'browseMessages'>['messages'][number]
/** What `identify` reads of a stored or delivered message. */
type Sighting = Pick<StoredMessage, 'partition' | 'offset' | 'timestamp' | 'headers'> & {
  readonly [Field in 'key' | (typeof COPIED_FIELDS)[number]]?: StoredMessage[Field] | undefined
}
export type Status = ResponseOf<'getJob'>['job']

export interface Letter {
  /** The position in the dead-letter topic. */
  readonly place: { readonly topic: string; readonly partition: string; readonly offset: number }
  readonly consumerId: number
  /** When the job was delivered, which tells its failures apart. */
  readonly deliveredAt: string
  readonly hasExpired: boolean
  readonly message: Message
}

export interface TopicView {
  readonly topic: Topic
  readonly groups: ResponseOf<'listGroups'>['groups']
  readonly stored: ReadonlySet<Message>
  /** The ids of the delayed messages and the schedules. */
  readonly delayed: ReadonlySet<string>
  readonly letters: readonly Letter[]
  /** Omits replaced groups, and messages without a position. */
  readonly statuses: ReadonlyMap<Group, ReadonlyMap<Message, Status>>
}

const PAGE_MAX = 1000
const WATCHED_MAX = 100
const COPIED_FIELDS = ['dedup_key', 'tombstone'] as const

/** Reads the state of all jobs through the API, and records what happens without a command, such as failures. */
export async function observe(swarm: Swarm): Promise<readonly TopicView[]> {
  const { groups } = await swarm.request('listGroups')
  const letters = await readDeadLetterTopics(swarm)
  const views: TopicView[] = []
  for (const topic of swarm.topics) {
    // In this order, a message that is released meanwhile is in at least one list.
    const { messages } = await swarm.request('listScheduled', { topic: topic.name, limit: PAGE_MAX })
    const stored = await readStored(swarm, topic)
    const statuses = new Map<Group, ReadonlyMap<Message, Status>>()
    for (const group of currentGroups(topic)) statuses.set(group, await readStatuses(swarm, topic, group))
    views.push({
      topic,
      groups: groups.filter((group) => group.topic === topic.name),
      stored,
      delayed: new Set(messages.map((message) => headerOf(message, 'id'))),
      letters: lettersOf(topic, letters),
      statuses,
    })
  }
  for (const view of views) recordOutcomes(swarm, view)
  return views
}

export async function readStored(swarm: Swarm, topic: Topic): Promise<ReadonlySet<Message>> {
  return new Set((await browse(swarm, topic.name)).map((record) => identify(swarm, topic, record)))
}

export async function readDeadLetterTopics(swarm: Swarm): Promise<readonly StoredMessage[]> {
  const { topics } = await swarm.request('listTopics')
  const names = new Set(topics.map(topicOfPartition).filter((name) => !TOPIC_NAMES.includes(name)))
  return (await Promise.all([...names].map((name) => browse(swarm, name)))).flat()
}

export function lettersOf(topic: Topic, records: readonly StoredMessage[]): readonly Letter[] {
  return records.flatMap((record) => {
    const { partition, offset } = record
    const message = messageAt(topic, {
      partition: headerOf(record, 'dead-letter-partition'),
      offset: Number(headerOf(record, 'dead-letter-offset')),
    })
    if (message?.id !== headerOf(record, 'id')) return []
    const consumerId = Number(headerOf(record, 'dead-letter-consumer'))
    return {
      place: { topic: topicOfPartition(partition), partition, offset },
      consumerId,
      deliveredAt: headerOf(record, 'dead-letter-delivered-at'),
      hasExpired: headerOf(record, 'dead-letter-error') === 'expired',
      message,
    }
  })
}

export function hasLetter({ topic, letters }: TopicView, group: Group, message: Message): boolean {
  return letters.some(
    (letter) => letter.message === message && familyOf(topic, letter.consumerId).includes(group),
  )
}

/** Returns the model's message for a stored one, and records its position. */
export function identify({ journal }: Swarm, topic: Topic, record: Sighting): Message {
  const { partition, offset, timestamp, key } = record
  const id = headerOf(record, 'id')
  const known = messageAt(topic, record)
  if (known?.id === id) return known
  const copies = topic.messages.filter((message) => message.id === id)
  let message = copies.find(({ position, fate }) => position === undefined && fate !== 'withdrawn')
  if (known !== undefined || (message === undefined && !topic.repeatable.has(id)))
    throw new Finding(
      'message-invented',
      { topic: topic.name, message: id },
      `${id} should not be at offset ${offset} of ${partition}`,
    )
  if (message === undefined) {
    const fields = {
      ...copies[0]?.fields,
      ...Object.fromEntries(COPIED_FIELDS.map((name) => [name, record[name]])),
    }
    message = { id, name: `${id}/${copies.length}`, key, type: headerOf(record, 'type'), fields, dueAt: 0 }
    addMessage(topic, message)
  }
  message.position = { partition, offset, timestamp, seenAt: Date.now() }
  journal.add({ topic: topic.name, message: message.name }, `is at offset ${offset} of ${partition}`)
  return message
}

function recordOutcomes({ journal }: Swarm, view: TopicView): void {
  for (const [group, statuses] of view.statuses)
    for (const [message, { state }] of statuses) {
      const expected = expectationOf(group, message)
      // A seek can pass a job whose last attempt has just failed.
      const hasFailed =
        state === 'failed' &&
        ['open', 'replayed', 'skipped'].includes(expected) &&
        hasLetter(view, group, message)
      if (!hasFailed && !(state === 'cancelled' && expected === 'cancelling')) continue
      group.jobs.set(message.name, hasFailed ? 'failed' : 'cancelled')
      if (hasFailed) group.letters.add(message.name)
      journal.add({ topic: group.topic, message: message.name }, `is ${state} in ${group.name}`)
    }
}

export async function readStatuses(
  swarm: Swarm,
  topic: Topic,
  group: Group,
): Promise<ReadonlyMap<Message, Status>> {
  const statuses = new Map<Message, Status>()
  for (;;) {
    const left = topic.messages.filter((message) => message.position !== undefined && !statuses.has(message))
    if (left.length === 0) return statuses
    const jobs = left.slice(0, WATCHED_MAX).map(({ position }) => ({ job_id: jobIdOf(position!) }))
    const { changes } = await swarm.request('watchJobs', { topic: topic.name, group: group.name, jobs })
    for (const { index, job } of changes) statuses.set(left[index]!, job)
  }
}

async function browse(swarm: Swarm, topic: string): Promise<readonly StoredMessage[]> {
  const { messages } = await swarm.request('browseMessages', { topic, max_messages: PAGE_MAX })
  invariant(messages.length < PAGE_MAX, 'a topic fits in one page')
  return messages
}

function headerOf({ headers }: Pick<StoredMessage, 'headers'>, name: string): string {
  return (headers as Readonly<Record<string, string>>)[name]!
}

export function topicOfPartition(partition: string): string {
  return partition.replace(/\.\d+$/, '')
}
