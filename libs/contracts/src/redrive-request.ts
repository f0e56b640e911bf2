import { BrokerError, type TopicName, toTopicName } from '@sluice/domain'
import { parsePartitionField } from './produce-request.js'
import { RequestFields } from './request-fields.js'

/** One message of a dead-letter topic. */
export interface DeadLetterPosition {
  /** May be absent when the topic has one partition. */
  readonly partition: number | undefined
  readonly offset: number
}

/** Redelivers messages of a dead-letter topic. */
export interface RedriveRequest {
  readonly topic: TopicName
  /** `group`: only to the consumer that failed. `topic`: republished to all. Absent: `group` where the feature level allows it. */
  readonly to: (typeof REDRIVE_TARGETS)[number] | undefined
  /** Absent: all dead letters, the oldest first. */
  readonly only: DeadLetterPosition | undefined
  /** Only says what would be moved. */
  readonly isDryRun: boolean
  readonly messagesMax: number
  /** Messages a second; absent: as fast as it goes. */
  readonly rate: number | undefined
}

export interface DiscardRequest extends DeadLetterPosition {
  readonly topic: TopicName
}

export const REDRIVE_TARGETS = ['group', 'topic'] as const
export const REDRIVEN_MESSAGES = { max: 10_000, default: 1000 }
export const REDRIVE_RATE_MAX = 10_000
const POSITION_FIELDS: ReadonlySet<string> = new Set(['partition', 'offset'])
const FIELDS: ReadonlySet<string> = new Set(['to', ...POSITION_FIELDS, 'dry_run', 'max_messages', 'rate'])

export function parseRedrive(topicValue: unknown, body: unknown): RedriveRequest {
  const fields = new RequestFields(body ?? {}, FIELDS)
  const topic = toTopicName(topicValue, 'topic')
  const isSingle = fields.pick([...POSITION_FIELDS]).value !== undefined
  return {
    topic,
    to: fields.optionalChoice('to', REDRIVE_TARGETS),
    only: isSingle ? positionOf(fields, topic) : undefined,
    isDryRun: fields.boolean('dry_run'),
    messagesMax:
      fields.integer('max_messages', { min: 1, max: REDRIVEN_MESSAGES.max }) ?? REDRIVEN_MESSAGES.default,
    rate: fields.integer('rate', { min: 1, max: REDRIVE_RATE_MAX }),
  }
}

export function parseDiscard(topicValue: unknown, body: unknown): DiscardRequest {
  const fields = new RequestFields(body, POSITION_FIELDS)
  const topic = toTopicName(topicValue, 'topic')
  return { topic, ...positionOf(fields, topic) }
}

function positionOf(fields: RequestFields, topic: TopicName): DeadLetterPosition {
  const offset = fields.integer('offset', { min: 0, max: Number.MAX_SAFE_INTEGER })
  if (offset === undefined)
    throw new BrokerError(
      'INVALID_REQUEST',
      `offset is missing. Name the offset of the dead letter in ${topic}.`,
      { field: 'offset' },
    )
  return { partition: parsePartitionField(fields.value('partition'), topic, 'partition'), offset }
}
