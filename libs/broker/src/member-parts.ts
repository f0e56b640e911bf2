import type { BrokerStats } from '@sluice/contracts'
import type { Clock, Random } from '@sluice/foundation'
import type { Stores } from '@sluice/persistence'
import type { MarkStore, SnapshotStore, Wal } from '@sluice/raft'
import type { RpcPeer } from '@sluice/rpc'
import type { ClockSync } from '@sluice/service'
import type { Logger } from 'pino'
import type { BrokerAddress } from './broker-address.js'
import type { BrokerConfig } from './config.js'
import type { LogRecoveryParts } from './copying/log-recovery.js'
import type { EssentialWrite } from './disk-budget.js'
import type { LatencyMeter } from './health/latency-meter.js'

export interface MemberParts {
  readonly config: BrokerConfig
  readonly clusterId: string
  readonly brokerId: number
  readonly nodeUuid: string
  /** Used at startup, until the metadata provides current addresses. */
  readonly brokers: readonly BrokerAddress[]
  /** Ids of the brokers whose address comes from the configuration, and overrides the one in the metadata. */
  readonly addressesGiven: ReadonlySet<number>
  /** The bootstrap members. Empty on a broker that was added later. */
  readonly bootstrapMembers: readonly BrokerAddress[]
  readonly address: { readonly host: string; readonly port: number }
  /** Returns the processes that are connected to this broker. */
  readonly callers: () => readonly RpcPeer[]
  readonly stores: Stores
  readonly wal: Wal
  readonly marks: MarkStore
  /** Describes the lack of disk space that blocks publishing, or returns `undefined` if there is enough. */
  readonly diskShortage: (write?: EssentialWrite, sizeBytes?: number) => string | undefined
  readonly diskStats: () => BrokerStats['disk']
  readonly latencyMeters: { readonly disk: LatencyMeter; readonly database: LatencyMeter }
  readonly starts: number
  /** When this broker was last restored from a backup, in milliseconds since the epoch. */
  readonly restoredAt?: number | undefined
  readonly lostLog: Omit<LogRecoveryParts, 'logger'>
  readonly snapshots: SnapshotStore
  /** The cluster time. */
  readonly clock: Clock
  readonly time: ClockSync
  readonly random: Random
  readonly logger: Logger
  /** Aborted if the broker is stopped during startup. */
  readonly signal: AbortSignal
  readonly onFatal: (error: Error) => void
  /**
   * Called with the cluster's feature level. The level must be saved to disk before this broker writes formats that
   * need it.
   */
  readonly onFeatureLevel: (level: number) => void
  /** Returns the highest feature level that this broker has saved, or 0. It never decreases. */
  readonly featureLevel: () => number
  /** Resolves once `highestLevel` is saved. */
  readonly saveLevel: () => Promise<void>
  /** Returns the highest feature level that this broker has seen, or 0 if it has seen none. */
  readonly highestLevel: () => number
  readonly onBrokersChanged: (brokers: readonly BrokerAddress[]) => void
}
