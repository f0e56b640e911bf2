import type { KafkaParts } from '../kafka-parts.js'
import type { Coordinators } from './coordinators.js'
import type { SluiceGroups } from './sluice-groups.js'

/** The components that the handlers of group requests use. */
export interface GroupParts extends KafkaParts {
  readonly coordinators: Coordinators
  readonly sluiceGroups: SluiceGroups
  /** Creates the group log unless it exists. @throws KafkaError, BrokerError */
  readonly createLog: () => Promise<void>
}
