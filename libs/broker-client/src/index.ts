export { ActivityReporter, REPORT_LAG_MS } from './activity-reporter.js'
export { addressText, type BrokerAddress } from './broker-address.js'
export { BrokerLinks } from './broker-links.js'
export { judgeFailure } from './call-failure.js'
export { ClusterClient } from './cluster-client.js'
export type { LeaseClient } from './lease-client.js'
export { MetadataFollower, type MetadataListener } from './metadata-follower.js'
export { checkLevel } from './level-check.js'
export { noteClock } from './note-clock.js'
export { NodeCalls } from './node-calls.js'
export { type PartitionClient, partitionClient } from './partition-client.js'
export { PartitionLeaders } from './partition-leaders.js'
export { RetryBudget } from './retry-budget.js'
export { sendSourceBatch } from './source-batch.js'
export { countStored } from './stored-count.js'
export { topicNotFound } from './topic-names.js'
export { type ManagerConfig, type ManagerKind, readManagerConfig } from './manager/manager-config.js'
export {
  type ManagerDependencies,
  type ManagerParts,
  type ManagerRole,
  type RunningManager,
  startManager,
} from './manager/start-manager.js'
export type { Pushed, Subscription } from './subscription.js'
