import type { ErrorCode } from '@sluice/domain'
import type { MetadataChanges } from '../entities/entities.js'

/** The result of a metadata command: its return fields, or the error that rejected it without changing anything. */
export type MetadataResult =
  | {
      readonly error: {
        readonly code: ErrorCode
        readonly message: string
        readonly field?: string
        readonly outcome: 'no'
      }
    }
  | Readonly<Record<string, unknown>>

/** The rows that a metadata command changed, by table. Unchanged tables are absent. */
export type Change = { -readonly [K in keyof MetadataChanges]?: MetadataChanges[K][number][] }

export interface MetadataOutcome {
  readonly result: MetadataResult
  readonly changes: Change
}

/** Combines the changes of successive steps. The last version of a topic or consumer counts. */
export function merged(steps: readonly Change[]): Change {
  const all: Record<string, unknown[]> = {}
  for (const step of steps)
    for (const [table, rows] of Object.entries(step)) (all[table] ??= []).push(...rows)
  const { topics = [], consumers = [], ...rest } = all as Change
  return {
    ...rest,
    topics: [...new Map(topics.map((topic) => [topic.name, topic])).values()],
    consumers: [...new Map(consumers.map((consumer) => [consumer.id, consumer])).values()],
  }
}

export function rejected(code: ErrorCode, message: string, field?: string): MetadataOutcome {
  return {
    result: { error: { code, message, outcome: 'no', ...(field === undefined ? {} : { field }) } },
    changes: {},
  }
}

export function topicNotFound(name: string): MetadataOutcome {
  return rejected('TOPIC_NOT_FOUND', `topic ${name} does not exist`, 'topic_name')
}
