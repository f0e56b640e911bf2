import type { ResponseOf } from '@sluice/contracts'
import { request } from '../api.js'
import { Failure } from '../parts/failure.js'
import { duration } from '../text.js'
import { useResponse } from '../use-response.js'
import { type Setting, SettingsForm } from './settings-form.js'

type ClusterSettings = ResponseOf<'getSettings'>
type Defaults = ClusterSettings['default_retry']

const unset = 'built-in default'

const SETTINGS: readonly Setting<Defaults>[] = [
  { field: 'max_deliveries', label: 'Maximum deliveries', read: (all) => all.deliveries_max, unset },
  {
    field: 'retry_delay_ms',
    label: 'Retry delay (ms)',
    read: (all) => all.retry_delay_ms,
    unset,
    format: duration,
  },
  {
    field: 'retry_backoff',
    label: 'Retry backoff',
    read: (all) => all.retry_backoff ?? (all.retry_delay_ms === undefined ? 'exponential' : 'fixed'),
    choices: ['fixed', 'exponential'],
  },
  {
    field: 'retry_delay_max_ms',
    label: 'Maximum retry delay (ms)',
    read: (all) => all.retry_delay_max_ms,
    unset,
    format: duration,
  },
  {
    field: 'retry_jitter',
    label: 'Retry jitter',
    read: (all) => all.retry_jitter ?? all.retry_delay_ms === undefined,
    choices: ['false', 'true'],
  },
]

export function RetryDefaults() {
  const { data, failure, reload } = useResponse<ClusterSettings>('settings', 10_000)
  const save = async (changes: Readonly<Record<string, string | null>>): Promise<Defaults> =>
    (await request<ClusterSettings>('PATCH', 'settings', { default_retry: changes }).finally(reload))
      .default_retry
  return (
    <>
      <p>Applies to new groups. A group with its own retry delay inherits only the maximum deliveries.</p>
      <Failure failure={failure} />
      {data && (
        <SettingsForm subject="new groups" settings={SETTINGS} source={data.default_retry} save={save} />
      )}
    </>
  )
}
