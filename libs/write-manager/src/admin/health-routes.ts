import { askerOf, taskOf } from '@sluice/access'
import { API, type ResponseOf } from '@sluice/contracts'
import type { ClusterClient } from '@sluice/broker-client'
import { toRetryFields, toSettingFields } from '@sluice/domain'
import type { Clock } from '@sluice/foundation'
import { type ClusterSettings, expiryMsOf } from '@sluice/metadata'
import { serve } from '@sluice/service'
import type { FastifyInstance } from 'fastify'
import { brokerStatuses } from './broker-statuses.js'
import { auditPage, clientCounts, healthPage, withFlushStalls } from './health-view.js'
import type { Administration } from './topic-admin.js'
import { topicWarnings } from './topic-warnings.js'

export function addHealthRoutes(
  app: FastifyInstance,
  {
    administration,
    cluster,
    clock,
    topicPartitionsMax,
  }: {
    readonly administration: Administration
    readonly cluster: Pick<ClusterClient, 'metadata'>
    readonly clock: Clock
    readonly topicPartitionsMax: number
  },
): void {
  serve(app, API.listHealthChecks, async (query, http) => {
    const { state } = cluster.metadata
    const { rows, next } = await healthPage(state, query, clock.now())
    const checks = await withFlushStalls(rows, () => brokerStatuses(cluster.metadata))
    await taskOf(http).yield()
    const warnings = topicWarnings(state, query)
    return {
      health_checks: checks,
      counts: { producer: clientCounts(state, 'producer'), consumer: clientCounts(state, 'consumer') },
      ...(warnings.length > 0 && { topic_warnings: warnings }),
      next_after: next,
      message: `${rows.length} health checks`,
    }
  })

  serve(app, API.deleteClients, async (request, http) => {
    const { count, groups, hasMore } = await administration.deleteDeadClients(request, askerOf(http))
    return {
      count,
      ...(request.includesGroups && { groups }),
      has_more: hasMore,
      message: `${count} dead ${request.type}s ${request.isDryRun ? 'match' : 'deleted'}`,
    }
  })

  serve(app, API.listAuditEvents, async (query, http) => {
    await taskOf(http).yield()
    const { rows, next } = auditPage(cluster.metadata.state, query)
    return { audit_events: rows, next_after: next, message: `${rows.length} events` }
  })

  serve(app, API.getSettings, () => ({
    ...settingsView(cluster.metadata.state.settings, topicPartitionsMax),
    message: 'Settings of the cluster',
  }))

  serve(app, API.changeSettings, async (change, http) => ({
    ...settingsView(await administration.changeSettings(change, askerOf(http)), topicPartitionsMax),
    message: 'Settings changed',
  }))
}

function settingsView(
  settings: ClusterSettings,
  topicPartitionsMax: number,
): Omit<ResponseOf<'getSettings'>, 'status' | 'message'> {
  return {
    dead_after_ms: settings.deadAfterMs,
    expire_after_ms: {
      ephemeral: expiryMsOf(settings, 'ephemeral'),
      producer: settings.expireAfterMs?.producer ?? null,
      consumer: settings.expireAfterMs?.consumer ?? null,
    },
    rebuild_after_ms: Math.max(settings.rebuildAfterMs ?? 0, settings.deadAfterMs.broker),
    replication_factor: settings.replicationFactor,
    default_retention: toSettingFields(settings.defaultRetention ?? {}),
    default_retry: toRetryFields(settings.defaultRetry ?? {}),
    require_transact_scope: settings.requiresTransactScope === true,
    // The cluster and this process each have a limit. The lower one applies.
    partitions_per_topic_max: Math.min(settings.partitionsPerTopicMax, topicPartitionsMax),
    feature_level: settings.featureLevel,
  }
}
