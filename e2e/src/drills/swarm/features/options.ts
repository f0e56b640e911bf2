import { groupSettings } from '@sluice/domain'
import { randomId, randomUuid } from '@sluice/foundation'
import { type Filter, GROUP_NAMES, KEYS } from '../ledger.js'

interface Option {
  /** Not needed for an option that is named `field=choice`. */
  readonly values?: readonly unknown[] | ((topic: string) => readonly unknown[])
  /** The request must also have one option of each list. */
  readonly needs?: readonly (readonly string[])[]
  readonly excludes?: readonly string[]
}

export type OptionTable = Readonly<Record<string, Option>>

const ON: Option = { values: [true] }
const DELAYS = ['delay_ms', 'deliver_at']
const FILTERS: readonly Filter[] = [
  { headers: { type: 'invoice' } },
  { headers: { type: { not: 'invoice' } } },
  { key: 'k1' },
  { key: { prefix: 'k' }, headers: { type: 'news' } },
]

const TOPIC: OptionTable = {
  partitions: { values: [2, 3] },
  replication_factor: { values: [1] },
  growth: { values: ['messages', 'bytes', 'rate'], needs: [['growth_limit']] },
  growth_limit: { values: [5], needs: [['growth'], ['partitions_max']] },
  partitions_max: { values: [3] },
  retention_ms: { values: [60_000] },
  retention_bytes: { values: [2000] },
  retention_messages: { values: [8] },
  retention_acked_ms: { values: [1000] },
  compacted: ON,
  tombstone_retention_ms: { values: [1000] },
  message_bytes_max: { values: [1024] },
  dedup_window_ms: { values: [2000, 60_000] },
  acks: { values: ['leader'] },
}

const GROUP = withDeclaredRules({
  start: { values: () => ['latest', Date.now() - 5000] },
  lease_ms: { values: [2000, 8000] },
  max_deliveries: { values: [1, 2] },
  dead_letter_topic: { values: (topic) => [`${topic}-failed`, 'failed'] },
  retry_delay_ms: { values: [500, 20_000] },
  retry_delay_max_ms: { values: [30_000] },
  retry_jitter: ON,
  window_ms: { values: [50, 3000] },
  rate_limit: { values: [40] },
  key_concurrency: { values: [1, 2] },
  key_rate_limit: { values: [20] },
  result_retention_ms: { values: [1000, 60_000] },
  expired_retention_ms: { values: [1000, 60_000] },
  filter: { values: FILTERS },
  max_stalls: { values: [0, 1, 2] },
})

const JOB: OptionTable = Object.fromEntries(
  Object.entries({
    priority: [-(2 ** 31), -1, 1, 2],
    max_deliveries: [1, 2, 7],
    retry_delay_ms: [500, 20_000],
    retry_backoff: ['fixed', 'exponential'],
    retry_delay_max_ms: [30_000],
    retry_jitter: [false, true],
  }).map(([name, values]) => [name, { values }]),
)

/** Only some seeds use any of them, because most change how every job of a topic is delivered. */
export const JOB_FEATURES: readonly string[] = [
  ...Object.keys(JOB).flatMap((name) => [`message.${name}`, `schedule.${name}`]),
  'group.max_stalls',
  'consume.starts_at_once',
  'changeOldJobs',
  'listJobPage',
  'message.dedup_until=removed',
  'compareListOrders',
]

const MESSAGE: OptionTable = {
  tombstone: ON,
  timestamp: { values: () => [Date.now() - 3_600_000, Date.now() + 3_600_000] },
  clock_offset_ms: { values: [-500], needs: [['timestamp']] },
  partition: { values: [1] },
  acks: { values: ['leader', 'quorum'] },
  message_id: { values: () => [randomId()] },
  unique_key: ON,
  partial_after_ms: { values: [5000] },
  source: {
    values: () => [{ id: 'import', position: Math.floor(performance.now() * 1000) }],
    excludes: ['message_id', 'unique_key', 'partial_after_ms'],
  },
  dedup_key: { values: ['d1', 'd2', 'd3'] },
  'dedup_until=finished': { needs: [['dedup_key']] },
  'dedup_until=removed': { needs: [['dedup_key']] },
  dedup_group: { values: GROUP_NAMES, needs: [['dedup_until=finished', 'dedup_until=removed']] },
  ticket: { values: () => [randomUuid()], needs: [['source'], ['dedup_key']] },
  delay_ms: { values: [1000, 20_000, 1_800_000] },
  deliver_at: { values: () => [Date.now() - 1000, Date.now() + 60_000], excludes: ['delay_ms'] },
  expires_in_ms: { values: [1, 20_000, 7_200_000] },
  expires_at: { values: () => [Date.now() - 1000, Date.now() + 60_000], excludes: ['expires_in_ms'] },
  schedule_id: { values: ['s1', 's2'], needs: [DELAYS], excludes: ['dedup_key'] },
  ...JOB,
}

/** The optional fields of each kind of request, with values that matter in a short run. */
export const OPTIONS = {
  topic: TOPIC,
  group: GROUP,
  message: MESSAGE,
  consumer: { 'ack=auto': {}, 'ack=manual': {}, ephemeral: ON },
  consume: {
    wait_ms: { values: [100] },
    share_last_attempts: ON,
    has_others: ON,
    defer_last_attempts: { ...ON, needs: [['has_others']] },
    starts_at_once: ON,
  },
  nack: {
    delay_ms: { values: [0, 20_000] },
    error: { values: ['failed'] },
    stack: { values: ['at handler'] },
  },
  release: { delay_ms: { values: [20_000] } },
  seek: { clear_cancellations: ON },
  cancelJobs: { delayed: { values: [false] } },
  redrive: {
    'to=topic': {},
    group: { values: GROUP_NAMES },
    dry_run: ON,
    max_messages: { values: [1] },
    rate: { values: [10] },
  },
  schedule: {
    key: { values: KEYS },
    time_zone: { values: ['Europe/Berlin'] },
    every_ms: { values: [5 * 3_600_000], excludes: ['time_zone'] },
    start_at: { values: ['2030-01-01T00:10:00Z', '2030-01-08T00:10:00Z'] },
    end_at: { values: ['2030-01-02T00:00:00Z', '2030-01-09T00:00:00Z'] },
    limit: { values: [1, 3] },
    'missed=all': {},
    'missed=none': {},
    expires_in_ms: { values: [1000] },
    'overlap=skip': { excludes: ['missed=all'] },
    group: { values: GROUP_NAMES, needs: [['overlap=skip']] },
    ...JOB,
  },
  defaults: {
    default_retention: { values: [{ retention_acked_ms: 1000 }] },
    default_retry: { values: [{ max_deliveries: 2, retry_delay_ms: 500 }] },
  },
} as const satisfies Record<string, OptionTable>

export type OptionKind = keyof typeof OPTIONS

/** Adds an option for each choice of a group setting other than its default, and the orders that a setting needs. */
function withDeclaredRules(own: OptionTable): OptionTable {
  const table = { ...own }
  for (const { field, type, orders } of groupSettings()) {
    const rules = orders === undefined ? {} : { needs: [orders.map((order) => `order=${order}`)] }
    if ('choices' in type) for (const choice of type.choices.slice(1)) table[`${field}=${choice}`] = rules
    else if (field in own) table[field] = { ...own[field], ...rules }
  }
  return table
}
