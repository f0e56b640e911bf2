import type { ResponseOf } from '@sluice/contracts'
import { at, request } from '../api.js'
import type { GroupTopic } from '../responses.js'
import { duration } from '../text.js'
import { type Setting, SettingsForm } from './settings-form.js'

type Values = GroupTopic['settings']

interface GroupSetting extends Setting<Values> {
  /** By default, a setting applies to the groups that report a value for it. */
  readonly appliesTo?: (topic: GroupTopic) => boolean
}

const RESULT_RETENTION_MS_DEFAULT = 86_400_000

const SETTINGS: readonly GroupSetting[] = [
  { field: 'lease_ms', label: 'Lease (ms)', read: (values) => values.lease_ms, format: duration },
  { field: 'max_deliveries', label: 'Maximum deliveries', read: (values) => values.deliveries_max },
  {
    field: 'retry_delay_ms',
    label: 'Retry delay (ms)',
    read: (values) => values.retry_delay_ms,
    format: duration,
  },
  {
    field: 'retry_backoff',
    label: 'Retry backoff',
    read: (values) => values.retry_backoff,
    choices: ['fixed', 'exponential'],
  },
  {
    field: 'retry_delay_max_ms',
    label: 'Maximum retry delay (ms)',
    read: (values) => values.retry_delay_max_ms,
    format: duration,
  },
  {
    field: 'retry_jitter',
    label: 'Retry jitter',
    read: (values) => values.retry_jitter,
    choices: ['false', 'true'],
  },
  {
    field: 'dead_letter_topic',
    label: 'Dead-letter topic',
    read: (values) => values.dead_letter_topic,
    isText: true,
  },
  {
    field: 'on_dead_letter',
    label: 'After a dead letter',
    read: (values) => values.on_dead_letter,
    choices: ['skip', 'block'],
  },
  {
    field: 'window_ms',
    label: 'Reordering window (ms)',
    read: (values) => values.window_ms,
    format: duration,
  },
  {
    field: 'rate_limit',
    label: 'Rate limit (msg/s)',
    read: (values) => values.rate_limit,
    unset: 'unlimited',
    appliesTo: ({ ack }) => ack === 'each',
  },
  {
    field: 'key_concurrency',
    label: 'Concurrency per key',
    read: (values) => values.key_concurrency,
    unset: 'unlimited',
    appliesTo: ({ settings }) => settings.order === 'fair',
  },
  {
    field: 'key_rate_limit',
    label: 'Rate per key (msg/s)',
    read: (values) => values.key_rate_limit,
    unset: 'unlimited',
    appliesTo: ({ settings }) => settings.order === 'fair' || settings.order === 'key',
  },
  {
    field: 'result_retention_ms',
    label: 'Result retention (ms)',
    read: (values) => values.result_retention_ms ?? RESULT_RETENTION_MS_DEFAULT,
    format: duration,
    warning: 'Results that are older than the retention are deleted, and their jobs become unknown.',
    appliesTo: ({ ack }) => ack === 'each',
  },
  {
    field: 'auto_offset_reset',
    label: 'Auto offset reset',
    read: (values) => values.auto_offset_reset,
    choices: ['earliest', 'none'],
  },
]

export interface GroupParts {
  readonly group: string
  readonly topic: GroupTopic
  /** Called after a request that may have changed the group. */
  readonly onDone: () => void
}

export function GroupSettings({ group, topic: subscription, onDone }: GroupParts) {
  const { topic, ack, settings } = subscription
  const applicable = SETTINGS.filter(
    ({ appliesTo, read }) => appliesTo?.(subscription) ?? read(settings) !== undefined,
  )
  const save = async (changes: Readonly<Record<string, string | null>>): Promise<Values> => {
    // Only limits can be removed, which the API does for the value 0.
    const fields = Object.entries(changes).map(([field, value]) => [field, value ?? 0] as const)
    const body = { topic_name: topic, ...Object.fromEntries(fields) }
    const { topics } = await request<ResponseOf<'alterGroup'>>('PATCH', at('groups', group), body).finally(
      onDone,
    )
    return topics[0]?.settings ?? settings
  }
  return (
    <>
      <p class="nothing">
        The ack mode ({ack}){settings.order === undefined ? '' : ` and the order (${settings.order})`} cannot
        change. A worker that specifies a setting overwrites it when it joins the group.
      </p>
      <SettingsForm subject={`${group} in ${topic}`} settings={applicable} source={settings} save={save} />
    </>
  )
}
