import { createHash } from 'node:crypto'

/** A queue name that can be its topic's name. The length leaves room for the suffixes of the queue's other topics. */
const PLAIN_NAME = /^\w[\w.-]{0,159}$/
const RESERVED_SUFFIX = /\.(?:dead|bullmq-\w+)$/

/** Returns the topic of a BullMQ queue. It has the queue's name if that is a valid topic name, and the prefix is the default. */
export function topicOf(queueName: string, prefix = 'bull'): string {
  const name = prefix === 'bull' ? queueName : `${prefix}:${queueName}`
  if (PLAIN_NAME.test(name) && !RESERVED_SUFFIX.test(name)) return name
  const readable = (name.match(/[\w-]+/g) ?? ['queue']).join('.').slice(0, 140)
  return `${readable}-${createHash('sha256').update(name).digest('hex').slice(0, 12)}`
}
