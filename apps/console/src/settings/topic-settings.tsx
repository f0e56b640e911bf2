import { useState } from 'preact/hooks'
import { at, request } from '../api.js'
import type { Topic } from '../responses.js'
import { bytes, duration } from '../text.js'
import { RETENTION_SETTINGS } from './retention-settings.js'
import { type Setting, SettingsForm } from './settings-form.js'

const GROWTH_WITH_LIMIT = ['messages', 'bytes', 'rate']

const SETTINGS: readonly Setting<Topic>[] = [
  ...RETENTION_SETTINGS,
  {
    field: 'compacted',
    label: 'Compacted',
    read: (topic) => topic.retention_by_key ?? false,
    choices: ['false', 'true'],
    warning: 'Compaction permanently deletes all but the newest message of each key.',
  },
  {
    field: 'tombstone_retention_ms',
    label: 'Tombstone retention (ms)',
    read: (topic) => topic.tombstone_retention_ms,
    unset: '1 day',
    format: duration,
  },
  {
    field: 'message_bytes_max',
    label: 'Maximum message size (bytes)',
    read: (topic) => topic.message_bytes_max,
    unset: 'cluster limit',
    format: bytes,
  },
  {
    field: 'dedup_window_ms',
    label: 'Deduplication window (ms)',
    read: (topic) => topic.dedup_window_ms,
    unset: '10 minutes',
    format: duration,
  },
  {
    field: 'acks',
    label: 'Acks',
    read: (topic) => topic.acks ?? 'quorum',
    choices: ['quorum', 'leader'],
    warning: 'With acks from the leader, acknowledged messages can be lost if the leader fails.',
  },
  {
    field: 'replication_factor',
    label: 'Replication factor',
    read: (topic) => topic.replication_factor,
    warning:
      'Replicas are added or removed in the background. A topic tolerates the failure of fewer than half of its replicas.',
  },
  {
    field: 'partitions',
    label: 'Open partitions',
    read: (topic) => topic.partitions.length,
    warning:
      'A lower number of partitions closes the newest ones. They stay until retention has emptied them.',
  },
  {
    field: 'growth',
    label: 'Add partitions by',
    read: (topic) => topic.growth ?? 'default',
    choices: ['default', 'off', ...GROWTH_WITH_LIMIT],
  },
  {
    field: 'growth_limit',
    label: 'Growth threshold per partition',
    read: (topic) => topic.growth_limit,
    unset: 'none',
  },
  { field: 'partitions_max', label: 'Maximum partitions for growth', read: (topic) => topic.partitions_max },
]

export function TopicSettings({ topic, onSaved }: { readonly topic: Topic; readonly onSaved: () => void }) {
  const [isForced, setForced] = useState(false)
  const save = (changes: Readonly<Record<string, string | null>>): Promise<Topic> => {
    const { growth = topic.growth } = changes
    // The API takes a kind of growth and its threshold only together.
    const needsBoth =
      ('growth' in changes || 'growth_limit' in changes) && GROWTH_WITH_LIMIT.includes(growth ?? '')
    const body = needsBoth ? { growth, growth_limit: topic.growth_limit, ...changes } : changes
    setForced(false)
    return request<Topic>('PATCH', at('topics', topic.name), {
      ...body,
      ...(isForced && { force: true }),
    }).finally(onSaved)
  }
  return (
    <>
      <SettingsForm subject={topic.name} settings={SETTINGS} source={topic} save={save} />
      <label>
        <input type="checkbox" checked={isForced} onChange={() => setForced(!isForced)} />
        Force a change that moves Kafka keys or revives old values
      </label>
    </>
  )
}
