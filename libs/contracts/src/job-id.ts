import { parsePartitionName, ticketJobId } from '@sluice/domain'
import { invalidField, shown } from './request-fields.js'

/** The timestamp tells apart the messages that have had the same offset, as in a topic that was recreated. */
interface JobPosition {
  readonly kind: 'stored'
  /** Number of the partition. */
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
}

/** Without a ticket, it refers to the newest job with the dedup key. With one, `key` can also be a schedule id, or empty. */
export interface KeyedJobId {
  readonly kind: 'key'
  readonly key: string
  readonly ticket?: string | undefined
}

export type JobId = JobPosition | KeyedJobId

/** A Kafka producer can send a negative timestamp. */
const POSITION = /^([^:]+):([0-9]{1,15}):(-?[0-9]{1,16})$/
const KEY = /^(?:key|ticket:([0-9a-f-]{36}|[0-9]{1,15}\.[0-9]{1,15})):(.{1,200})$/s
const KEYLESS = /^ticket:([0-9a-f-]{36}|[0-9]{1,15}\.[0-9]{1,15}):$/

/** @throws BrokerError INVALID_REQUEST */
export function parseJobId(text: string, topic: string): JobId {
  const [, ticket, key] = KEY.exec(text) ?? []
  if (key !== undefined) return { kind: 'key', key, ticket }
  const [, keyless] = KEYLESS.exec(text) ?? []
  if (keyless !== undefined) return { kind: 'key', key: '', ticket: keyless }
  const [, name = '', offset, timestamp] = POSITION.exec(text) ?? []
  const partition = parsePartitionName(name.includes('.') ? name : `${topic}.${name}`)
  if (partition?.topic !== topic)
    throw invalidField(
      'job_id',
      `must be <partition>:<offset>:<timestamp>, such as ${topic}.1:17:1767225600000, ticket:<ticket>:<dedup key> or key:<dedup key>, not ${shown(text)}`,
    )
  return { kind: 'stored', partition: partition.number, offset: Number(offset), timestamp: Number(timestamp) }
}

export function formatJobId(id: JobId, topic: string): string {
  if (id.kind === 'stored') return `${topic}.${id.partition}:${id.offset}:${id.timestamp}`
  return id.ticket === undefined ? `key:${id.key}` : ticketJobId(id.ticket, id.key)
}
