import type { NodeId } from '../core/types.js'
import type { SnapshotSource } from '../host/state-machine.js'
import type { Conditions, DiskTimes } from './conditions.js'
import type { GroupIncarnation } from './group-incarnation.js'
import type { RunCounts } from './run-counts.js'
import type { Sabotage } from './sabotage.js'
import type { Trace } from './trace.js'

/** The services that the simulation provides to a node. */
export interface Dependencies {
  readonly conditions: Conditions
  readonly trace: Trace
  readonly sabotage: Sabotage | undefined
  readonly counts: RunCounts
  readonly now: () => number
  readonly later: (delayMs: number, run: () => void) => void
  /** Signals that promises were created or settled, so that their continuations run before the next event. */
  readonly promisesMoved: () => void
  readonly diskTimes: () => DiskTimes
  /** Returns the fraction of snapshot transfers that fail. */
  readonly snapshotLost: () => number
  /** Returns the speed of a node's clock, where 1 is accurate. */
  readonly clockRate: (node: NodeId) => number
  readonly send: (from: NodeId, to: NodeId, frame: Uint8Array) => boolean
  readonly isCut: (from: NodeId, to: NodeId) => boolean
  /** Delivers a snapshot to another node, if the group is open there. */
  readonly sendSnapshot: (to: NodeId, incarnation: GroupIncarnation, source: SnapshotSource) => void
  readonly processEnded: (node: NodeId) => void
  /** Returns the latest incarnation of every group. */
  readonly groups: () => Iterable<GroupIncarnation>
  /** Records a failure in a place that cannot throw. */
  readonly failed: (error: Error) => void
  /** @throws the error that was passed to `failed`, if any */
  readonly throwFailure: () => void
}
