import type { ComponentChildren } from 'preact'
import { priorityText } from '../jobs/bullmq.js'
import type { ScheduledEntry } from '../responses.js'
import { duration } from '../text.js'

/** An interval has its exact length in `cron`, as in `@every 90s`, and no time zone. */
export function repeatOf({ cron, time_zone, every_ms }: ScheduledEntry): string {
  if (cron === undefined) return ''
  return every_ms === undefined ? `${cron} (${time_zone!})` : cron.replace('@', '')
}

export function overlapOf({ cron, group, awaited_groups, unmatched }: ScheduledEntry): ComponentChildren {
  if (unmatched === true) return <strong>Skip: no filter matches</strong>
  if (awaited_groups === undefined) return cron && 'Allow'
  if (awaited_groups.length > 0) return `Skip: waits for ${awaited_groups.join(', ')}`
  return <strong>Skip: {group === undefined ? 'no group exists' : `group ${group} does not exist`}</strong>
}

export function setterOf({ set_by }: ScheduledEntry): ComponentChildren {
  const { name, status = 'active' } = set_by ?? {}
  return status === 'active' ? (
    name
  ) : (
    <strong>
      {name} ({status})
    </strong>
  )
}

/** Returns an empty string if the job has no options of its own. */
export function optionsOf(entry: ScheduledEntry): string {
  const { priority, max_deliveries, retry_delay_ms, retry_backoff, retry_delay_max_ms, retry_jitter } = entry
  return [
    priority !== undefined && priorityText(priority, entry.headers?.['bullmq'] !== undefined),
    max_deliveries !== undefined && `maximum deliveries ${max_deliveries}`,
    retry_delay_ms !== undefined && `retry delay ${duration(retry_delay_ms)}`,
    retry_backoff !== undefined && `${retry_backoff} backoff`,
    retry_delay_max_ms !== undefined && `maximum retry delay ${duration(retry_delay_max_ms)}`,
    retry_jitter !== undefined && (retry_jitter ? 'jitter' : 'no jitter'),
  ]
    .filter(Boolean)
    .join(', ')
}

const VALUE_LENGTH_MAX = 100

export function previewOf({ message = '(binary)' }: ScheduledEntry): string {
  return message.length > VALUE_LENGTH_MAX ? `${message.slice(0, VALUE_LENGTH_MAX)}…` : message
}
