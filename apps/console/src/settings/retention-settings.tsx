import type { ResponseOf } from '@sluice/contracts'
import { request } from '../api.js'
import { Failure } from '../parts/failure.js'
import { bytes, duration } from '../text.js'
import { useResponse } from '../use-response.js'
import { type Setting, SettingsForm } from './settings-form.js'

type ClusterSettings = ResponseOf<'getSettings'>
type Retention = ClusterSettings['default_retention']

const DELETES = 'Messages beyond a retention limit are deleted permanently, even if they are unread.'

export const RETENTION_SETTINGS: readonly Setting<Retention>[] = [
  {
    field: 'retention_ms',
    label: 'Retention time (ms)',
    read: (topic) => topic.retention_ms,
    unset: 'unlimited',
    format: duration,
    warning: DELETES,
  },
  {
    field: 'retention_bytes',
    label: 'Bytes kept per partition',
    read: (topic) => topic.retention_bytes,
    unset: 'unlimited',
    format: bytes,
    warning: DELETES,
  },
  {
    field: 'retention_messages',
    label: 'Messages kept per partition',
    read: (topic) => topic.retention_messages,
    unset: 'unlimited',
    warning: DELETES,
  },
  {
    field: 'retention_acked_ms',
    label: 'Retention after ack (ms)',
    read: (topic) => topic.retention_acked_ms,
    unset: 'unlimited',
    format: duration,
    warning: 'Messages that every consumer has finished are deleted permanently, and cannot be replayed.',
  },
]

export function DefaultRetention() {
  const { data, failure, reload } = useResponse<ClusterSettings>('settings', 10_000)
  const save = async (changes: Readonly<Record<string, string | null>>): Promise<Retention> => {
    const saved = await request<ClusterSettings>('PATCH', 'settings', { default_retention: changes }).finally(
      reload,
    )
    return saved.default_retention
  }
  return (
    <>
      <p>
        Applies to new topics without a retention setting, except compacted and dead-letter topics. It keeps
        the unfinished and failed jobs of worker groups.
      </p>
      <Failure failure={failure} />
      {data && (
        <SettingsForm
          subject="new topics"
          settings={RETENTION_SETTINGS}
          source={data.default_retention}
          save={save}
        />
      )}
    </>
  )
}
