import { askerOf } from '@sluice/access'
import { parseAuditQuery, parseHealthQuery, parseSettingsChange, SCHEMAS } from '@sluice/contracts'
import type { ClusterClient } from '@sluice/broker-client'
import type { ClusterSettings } from '@sluice/metadata'
import type { FastifyInstance } from 'fastify'
import { brokerStatuses } from './broker-statuses.js'
import { auditPage, healthPage, withFlushStalls } from './health-view.js'
import type { Administration } from './topic-admin.js'

/** Who is alive, what has changed and why, and after what silence an actor is dead. */
export function addHealthRoutes(
  app: FastifyInstance,
  {
    administration,
    cluster,
    topicPartitionsMax,
  }: {
    readonly administration: Administration
    readonly cluster: Pick<ClusterClient, 'metadata'>
    readonly topicPartitionsMax: number
  },
): void {
  app.get('/health-checks', { schema: SCHEMAS.listHealthChecks }, async (request) => {
    const { rows, next } = healthPage(cluster.metadata.state, parseHealthQuery(request.query))
    const checks = await withFlushStalls(rows, () => brokerStatuses(cluster.metadata))
    return { status: 'success', health_checks: checks, next_after: next, message: `${rows.length} actors` }
  })

  app.get('/audit-events', { schema: SCHEMAS.listAuditEvents }, (request) => {
    const { rows, next } = auditPage(cluster.metadata.state, parseAuditQuery(request.query))
    return { status: 'success', audit_events: rows, next_after: next, message: `${rows.length} events` }
  })

  app.get('/settings', { schema: SCHEMAS.getSettings }, () => ({
    status: 'success',
    ...settingsView(cluster.metadata.state.settings, topicPartitionsMax),
    message: 'Settings of the cluster',
  }))

  app.patch('/settings', { schema: SCHEMAS.changeSettings }, async (request) => ({
    status: 'success',
    ...settingsView(
      await administration.changeSettings(parseSettingsChange(request.body), askerOf(request)),
      topicPartitionsMax,
    ),
    message: 'Settings changed',
  }))
}

function settingsView(settings: ClusterSettings, topicPartitionsMax: number): Record<string, unknown> {
  return {
    dead_after_ms: settings.deadAfterMs,
    rebuild_after_ms: Math.max(settings.rebuildAfterMs ?? 0, settings.deadAfterMs.broker),
    replication_factor: settings.replicationFactor,
    // The cluster has a limit, and so has this process: the lower one counts.
    partitions_per_topic_max: Math.min(settings.partitionsPerTopicMax, topicPartitionsMax),
    feature_level: settings.featureLevel,
  }
}
