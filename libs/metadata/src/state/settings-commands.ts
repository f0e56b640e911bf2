import { hadFeature } from '@sluice/domain'
import { FIRST_FEATURES, supports } from '../entities/feature-level.js'
import { withoutNulls } from '../entities/topic-settings.js'
import { convertImmediateRetries } from './stored/immediate-retries.js'
import { removeLetterDefaults } from './stored/letter-defaults.js'
import { upgradeRetentions } from './stored/retention-upgrade.js'
import { merged, type MetadataOutcome, rejected } from './outcome.js'
import type { ClusterTables } from './tables.js'
import { renewTicketBases } from './ticket-bases.js'
import type { CommandOf } from '../command/command.js'

/** Raises the feature level if every broker supports it. Dead brokers count too, because they may return. */
export function raiseFeatureLevel(
  tables: ClusterTables,
  command: CommandOf<'raise-feature-level'>,
): MetadataOutcome {
  if (command.level > tables.settings.featureLevel)
    for (const { id, features = FIRST_FEATURES } of tables.brokers.values())
      if (!supports(features, command.level))
        return rejected(
          'UNSUPPORTED_VERSION',
          `broker ${id} supports feature levels ${features.min} to ${features.max}, not ${command.level}: upgrade it first`,
          'feature_level',
        )
  return raiseLevel(tables, command)
}

/** Raises the feature level whatever the brokers support, and converts the metadata of the levels in between. */
export function raiseLevel(
  tables: ClusterTables,
  command: CommandOf<'raise-feature-level' | 'raise-held-level'>,
): MetadataOutcome {
  const { featureLevel } = tables.settings
  if (command.level <= featureLevel) return { result: { featureLevel }, changes: {} }
  const raisedAt = hadFeature(command.level, 'raiseTime') ? { featureLevelRaisedAt: command.at } : {}
  tables.settings = { ...tables.settings, featureLevel: command.level, ...raisedAt }
  const reason = `from ${featureLevel} to ${command.level}`
  const raised = tables.record(command, 'feature-level-raised', 'cluster', reason)
  const topics = hadFeature(featureLevel, 'ticketBases')
    ? []
    : renewTicketBases(tables, `raise ${command.at}`)
  const upgradesRetentions =
    hadFeature(command.level, 'longestRetention') && !hadFeature(featureLevel, 'longestRetention')
  const removesLetterDefaults =
    hadFeature(command.level, 'inheritedLimits') && !hadFeature(featureLevel, 'inheritedLimits')
  const convertsRetries =
    hadFeature(command.level, 'givenGroupSettings') && !hadFeature(featureLevel, 'givenGroupSettings')
  const changes = merged([
    { topics, auditEvents: [raised] },
    upgradesRetentions ? upgradeRetentions(tables) : {},
    convertsRetries ? convertImmediateRetries(tables, command) : {},
    removesLetterDefaults ? removeLetterDefaults(tables) : {},
  ])
  return { result: { featureLevel: command.level }, changes }
}

export function changeSettings(
  tables: ClusterTables,
  command: CommandOf<'change-settings'>,
): MetadataOutcome {
  const deadAfterMs = { ...tables.settings.deadAfterMs, ...command.deadAfterMs }
  const { rebuildAfterMs } = command
  tables.settings = {
    ...tables.settings,
    deadAfterMs,
    ...(rebuildAfterMs === undefined ? {} : { rebuildAfterMs }),
  }
  const given = Object.entries(command.deadAfterMs).map(([type, ms]) => `${type} dead after ${ms} ms`)
  if (rebuildAfterMs !== undefined) given.push(`broker rebuilt after ${rebuildAfterMs} ms`)
  if (command.defaultRetention !== undefined) {
    const defaultRetention = withoutNulls({
      ...tables.settings.defaultRetention,
      ...command.defaultRetention,
    })
    tables.settings = { ...tables.settings, defaultRetention }
    given.push(`default retention ${JSON.stringify(command.defaultRetention)}`)
  }
  if (command.defaultRetry !== undefined) {
    const defaultRetry = withoutNulls<unknown>({ ...tables.settings.defaultRetry, ...command.defaultRetry })
    tables.settings = { ...tables.settings, defaultRetry }
    given.push(`default retry ${JSON.stringify(command.defaultRetry)}`)
  }
  if (command.expireAfterMs !== undefined) {
    const expireAfterMs = { ...tables.settings.expireAfterMs, ...command.expireAfterMs }
    tables.settings = { ...tables.settings, expireAfterMs }
    given.push(`client expiry in ms ${JSON.stringify(command.expireAfterMs)}`)
  }
  const { requiresTransactScope } = command
  if (requiresTransactScope !== undefined) {
    tables.settings = { ...tables.settings, requiresTransactScope }
    given.push(`scope transact ${requiresTransactScope ? 'required' : 'optional'}`)
  }
  const changed = tables.record(command, 'settings-changed', 'cluster', given.join(', '))
  return { result: {}, changes: { auditEvents: [changed] } }
}
