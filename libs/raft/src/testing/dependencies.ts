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
  /**
   * Tells the simulator that promises were created or settled. It then lets pending promise callbacks run before it
   * executes the next simulation event.
   */
  readonly promisesMoved: () => void
  readonly diskTimes: () => DiskTimes
  /** Returns the fraction of snapshot transfers that fail. */
  readonly snapshotLost: () => number
  /** Returns the speed of a node's clock, where 1 is accurate. */
  readonly clockRate: (node: NodeId) => number
  readonly send: (from: NodeId, to: NodeId, frame: Uint8Array) => boolean
  readonly isCut: (from: NodeId, to: NodeId) => boolean
  /** Delivers a snapshot to another simulated node, if the Raft group is open there. */
  readonly sendSnapshot: (to: NodeId, incarnation: GroupIncarnation, source: SnapshotSource) => void
  readonly processEnded: (node: NodeId) => void
  /** Returns every simulated Raft group. If a group id was reused, only the latest group with that id is included. */
  readonly groups: () => Iterable<GroupIncarnation>
  /** Records an error from code that cannot throw. The simulation throws it after the current event. */
  readonly failed: (error: Error) => void
  /** Throws the error that the simulation recorded through `failed`, if there is one. */
  readonly throwFailure: () => void
}
