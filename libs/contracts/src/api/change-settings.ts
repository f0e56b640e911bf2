import { BrokerError, type RetentionChange, type RetryDefaultsChange } from '@sluice/domain'
import { object, optional, resettable } from '../definition/fields.js'
import { defineOperation } from '../definition/operation.js'
import { validated } from '../definition/request.js'
import { BOOLEAN, integer } from '../definition/value-types.js'
import { SettingsResponse } from './shared/cluster-settings.js'
import { retryDefaultFields, retryDefaultsChangeOf } from './shared/consumer-settings.js'
import { ACTOR_TYPES, type ActorType, INACTIVE_MS_MAX } from './shared/health.js'
import { retentionChangeOf, retentionFields } from './shared/topic-settings.js'

export interface SettingsChange {
  readonly featureLevel: number | undefined
  readonly deadAfterMs: Partial<Record<ActorType, number>>
  readonly expireAfterMs: Partial<Record<'ephemeral' | 'producer' | 'consumer', number | null>> | undefined
  readonly rebuildAfterMs: number | undefined
  readonly defaultRetention: RetentionChange | undefined
  readonly defaultRetry: RetryDefaultsChange | undefined
  readonly requiresTransactScope: boolean | undefined
}

const TIMEOUT = integer({ min: 1000, max: 86_400_000 })
const EXPIRY = integer({ min: 1000, max: INACTIVE_MS_MAX })

const body = {
  dead_after_ms: optional(
    object({
      broker: optional(TIMEOUT, 'The timeout for brokers.'),
      producer: optional(TIMEOUT, 'The timeout for producers.'),
      consumer: optional(TIMEOUT, 'The timeout for consumers.'),
    }),
    'How long a broker, producer or consumer can be inactive before it is marked dead, in milliseconds.',
  ),
  default_retention: optional(
    object(retentionFields),
    'The retention settings of topics that are created from now on, except compacted topics, dead-letter topics, and topics that are created with a retention field. From feature level 12, they delete no job that a worker group has not finished, and no failed job.',
  ),
  default_retry: optional(
    object(retryDefaultFields),
    'The retry settings of groups that are created from now on and omit them. A group that sets `retry_delay_ms` inherits only `max_deliveries`.',
  ),
  expire_after_ms: optional(
    object({
      ephemeral: resettable(
        EXPIRY,
        'The period for ephemeral producers and consumers. The default is one hour.',
      ),
      producer: resettable(EXPIRY, 'The period for other producers. By default, they never expire.'),
      consumer: resettable(
        EXPIRY,
        'The period for other standalone consumers. By default, they never expire.',
      ),
    }),
    'How long a dead client can be inactive before it is deleted, in milliseconds. Consumer groups never expire.',
  ),
  feature_level: optional(
    integer({ min: 1, max: 1_000_000 }),
    'Raises the feature level after an upgrade. Every broker and running manager must support the new level. It can never be lowered.',
  ),
  rebuild_after_ms: optional(
    TIMEOUT,
    'How long a dead broker can be inactive before its replicas are rebuilt on other brokers, in milliseconds.',
  ),
  require_transact_scope: optional(
    BOOLEAN,
    'With access control, whether a Kafka producer needs the scope `transact` for its transactional id. By default, `publish` is enough.',
  ),
}

export const changeSettings = defineOperation({
  method: 'PATCH',
  path: '/settings',
  servedBy: 'write-manager',
  scopes: ['admin:*'],
  retry: 'client-only',
  tag: 'Cluster',
  summary: 'Change cluster settings',
  description: 'Changes settings that apply to the whole cluster. Omitted settings keep their values.',
  request: validated({ body }, (values): SettingsChange => {
    const { dead_after_ms, default_retention, feature_level, rebuild_after_ms } = values
    const deadAfterMs: SettingsChange['deadAfterMs'] = {}
    for (const type of ACTOR_TYPES) {
      const ms = dead_after_ms?.[type]
      if (ms !== undefined) deadAfterMs[type] = ms
    }
    const retention = default_retention === undefined ? {} : retentionChangeOf(default_retention)
    const defaultRetention = Object.keys(retention).length === 0 ? undefined : retention
    const defaultRetry = retryDefaultsChangeOf(values.default_retry)
    const expiry = Object.entries(values.expire_after_ms ?? {}).filter(([, ms]) => ms !== undefined)
    const expireAfterMs = expiry.length === 0 ? undefined : Object.fromEntries(expiry)
    if (
      expireAfterMs === undefined &&
      defaultRetention === undefined &&
      defaultRetry === undefined &&
      Object.keys(deadAfterMs).length === 0 &&
      rebuild_after_ms === undefined &&
      values.require_transact_scope === undefined &&
      feature_level === undefined
    )
      throw new BrokerError(
        'INVALID_REQUEST',
        `the request changes nothing; set one of ${Object.keys(body).join(', ')}`,
        { field: 'dead_after_ms' },
      )
    return {
      deadAfterMs,
      expireAfterMs,
      defaultRetention,
      defaultRetry,
      rebuildAfterMs: rebuild_after_ms,
      requiresTransactScope: values.require_transact_scope,
      featureLevel: feature_level,
    }
  }),
  response: SettingsResponse,
  example: { body: { dead_after_ms: { consumer: 120_000 } } },
  errors: ['UNSUPPORTED_VERSION'],
})
