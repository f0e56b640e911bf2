import { pick } from '../pick.js'
import { checkDuplicate } from './checks/duplicates.js'
import { type Fields, optionsIn } from './features/option-sets.js'
import type { Subject } from './journal.js'
import {
  addMessage,
  firstExpectation,
  idsOfName,
  KEYS,
  type Message,
  type Position,
  type Topic,
  TYPES,
} from './ledger.js'
import { readStored } from './observation.js'
import { ignoreRejection, type Swarm } from './swarm.js'

type Receipt = Partial<Position> & { readonly duplicate?: true; readonly deliver_at?: number }

/** @param options the options of the request, instead of random ones */
export async function publish(swarm: Swarm, topic: Topic, options?: Fields): Promise<void> {
  const { id, key, type } = drawContent(swarm)
  const fields = options ?? (swarm.chance(0.35) ? {} : swarm.options('message', topic.name))
  const subject = { topic: topic.name, message: id }
  const sentAt = Date.now()
  const content = { message: 'tombstone' in fields ? undefined : id, key, headers: { id, type } }
  const receipt = await send(swarm, { ...content, ...fields }, subject).catch(ignoreRejection)
  if (receipt === undefined) return
  swarm.pairs.add(topic.name, optionsIn('message', fields))
  const sharing = (field: string): Message[] =>
    topic.messages.filter((other) => field in fields && other.fields[field] === fields[field])
  if (receipt.duplicate === true) {
    swarm.journal.add(subject, 'is a duplicate')
    await readStored(swarm, topic)
    checkDuplicate(swarm, topic, { id, fields }, sharing('dedup_key'), sentAt)
    return
  }
  const replaced = sharing('schedule_id')
  const { partition, offset, timestamp, deliver_at: dueAt = sentAt } = receipt
  const position =
    offset === undefined
      ? undefined
      : { partition: partition!, offset, timestamp: timestamp!, seenAt: Date.now() }
  const [dedupGroupId] = idsOfName(topic, fields['dedup_group'] as string | undefined)
  addMessage(topic, { id, name: id, key, type, fields, dedupGroupId, dueAt, position })
  if (replaced.length > 0) await readStored(swarm, topic)
  for (const message of replaced) withdraw(swarm, topic, message)
}

export function drawContent(swarm: Swarm): Pick<Message, 'id' | 'key' | 'type'> {
  return {
    id: `m${++swarm.messageCount}`,
    key: pick(swarm.random, [...KEYS, ...KEYS, undefined]),
    type: pick(swarm.random, TYPES),
  }
}

/** Records that a message was cancelled or replaced, for every group, if it was still delayed. */
export function withdraw({ journal }: Swarm, topic: Topic, message: Message): void {
  if (message.position !== undefined || message.fate === 'withdrawn') return
  // A due message may be on its way to the topic.
  message.fate = message.dueAt > Date.now() ? 'withdrawn' : 'uncertain'
  for (const group of topic.groups) group.jobs.set(message.name, firstExpectation(group, message))
  journal.add({ topic: topic.name, message: message.name }, `is ${message.fate}`)
}

async function send(swarm: Swarm, fields: Fields, subject: Subject): Promise<Receipt> {
  const { acks, partial_after_ms, unique_key, source, clock_offset_ms, ...message } = fields
  const { topic } = subject
  const batch = { topic, acks, partial_after_ms, unique_key, source, clock_offset_ms, messages: [message] }
  const first = (response: object): Receipt => (response as { messages: Receipt[] }).messages[0]!
  if (!('message_id' in fields)) return first(await swarm.send('publish', batch, subject))
  const { producer_id } = await swarm.request('registerProducer', { topic })
  const response = await swarm.send('produce', { ...batch, producer_id }, subject)
  await swarm.request('deregisterProducer', { topic, producer_id })
  return first(response)
}
