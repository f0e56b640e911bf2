import type { ResponseOf } from '@sluice/contracts'
import { at, request } from '../api.js'
import type { GroupTopic } from '../responses.js'
import { duration } from '../text.js'
import { type Setting, SettingsForm } from './settings-form.js'

type Values = GroupTopic['settings']

/** By default, a setting has the same name in requests and responses, and applies to the groups that report it. */
interface Input extends Partial<Setting<Values>> {
  readonly label: string
  readonly appliesTo?: (topic: GroupTopic) => boolean
}

const RESULT_RETENTION_MS_DEFAULT = 86_400_000

const INPUTS: Record<Exclude<keyof Values, 'order' | 'filter'>, Input> = {
  lease_ms: { label: 'Lease (ms)', format: duration },
  deliveries_max: { label: 'Maximum deliveries', field: 'max_deliveries' },
  max_stalls: { label: 'Maximum stalls', unset: 'not set', appliesTo: ({ ack }) => ack === 'each' },
  retry_delay_ms: { label: 'Retry delay (ms)', format: duration },
  retry_backoff: { label: 'Retry backoff', choices: ['fixed', 'exponential'] },
  retry_delay_max_ms: { label: 'Maximum retry delay (ms)', format: duration },
  retry_jitter: { label: 'Retry jitter', choices: ['false', 'true'] },
  dead_letter_topic: { label: 'Dead-letter topic', isText: true },
  on_dead_letter: { label: 'After a dead letter', choices: ['skip', 'block'] },
  window_ms: { label: 'Reordering window (ms)', format: duration },
  rate_limit: { label: 'Rate limit (msg/s)', unset: 'unlimited', appliesTo: ({ ack }) => ack === 'each' },
  key_concurrency: {
    label: 'Concurrency per key',
    unset: 'unlimited',
    appliesTo: ({ settings }) => settings.order === 'fair',
  },
  key_rate_limit: {
    label: 'Rate per key (msg/s)',
    unset: 'unlimited',
    appliesTo: ({ settings }) => settings.order === 'fair' || settings.order === 'key',
  },
  result_retention_ms: {
    label: 'Result retention (ms)',
    read: (values) => values.result_retention_ms ?? RESULT_RETENTION_MS_DEFAULT,
    format: duration,
    warning: 'Results that are older than the retention are deleted, and their jobs become unknown.',
    appliesTo: ({ ack }) => ack === 'each',
  },
  expired_retention_ms: {
    label: 'Retention of expired jobs (ms)',
    format: duration,
    warning: 'The dead letters of jobs that expired longer ago are deleted. Other dead letters are kept.',
    appliesTo: ({ ack }) => ack === 'each',
  },
  retention_acked_ms: {
    label: 'Retention of finished messages (ms)',
    format: duration,
    warning:
      'Messages that every group finished longer ago are deleted, unless another group needs them longer.',
    appliesTo: ({ ack }) => ack === 'each',
  },
  dead_letter_retention_ms: {
    label: 'Retention of failed jobs (ms)',
    format: duration,
    warning: "This group's jobs that failed longer ago are deleted, with their dead letters.",
    appliesTo: ({ ack }) => ack === 'each',
  },
  auto_offset_reset: { label: 'Auto offset reset', choices: ['earliest', 'none'] },
}

const SETTINGS = Object.entries(INPUTS).map(([field, input]) => ({
  field,
  read: (values: Values) => values[field as keyof typeof INPUTS],
  ...input,
}))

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
    // The value 0 removes a limit, but is a valid number of stalls.
    const fields = Object.entries(changes).map(
      ([field, value]) => [field, field === 'max_stalls' ? value : (value ?? 0)] as const,
    )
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
