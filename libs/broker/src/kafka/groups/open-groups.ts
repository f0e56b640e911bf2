import type { Handler } from '../handler.js'
import type { KafkaParts } from '../kafka-parts.js'
import { Coordinators } from './coordinators.js'
import { findCoordinator } from './find-coordinator.js'
import { groupAdminHandlers } from './group-admin.js'
import type { GroupParts } from './group-parts.js'
import { GroupReports } from './group-reports.js'
import { membershipHandlers } from './membership.js'
import { offsetChangeHandlers } from './offset-changes.js'
import { offsetFetch } from './offset-fetch.js'
import { SluiceGroups } from './sluice-groups.js'

/** Starts a broker's group coordinators, and returns the handlers of the requests that they serve. */
export function openGroups(kafka: KafkaParts): {
  readonly handlers: readonly Handler[]
  readonly reports: GroupReports
  close(): void
} {
  const coordinators = new Coordinators(kafka)
  let creating: Promise<void> | undefined
  const createLog = async (): Promise<void> => {
    if (coordinators.partitions.length > 0) return
    creating ??= kafka.topics
      .propose({ kind: 'create-group-log', at: kafka.clock.now() })
      .finally(() => (creating = undefined))
    await creating
  }
  const parts: GroupParts = { ...kafka, coordinators, sluiceGroups: new SluiceGroups(kafka), createLog }
  return {
    handlers: [
      findCoordinator(parts),
      ...membershipHandlers(coordinators),
      ...offsetChangeHandlers(parts),
      offsetFetch(parts),
      ...groupAdminHandlers(parts),
    ],
    reports: new GroupReports(parts),
    close: () => coordinators.close(),
  }
}
