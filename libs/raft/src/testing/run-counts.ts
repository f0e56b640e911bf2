/** Counters of a run, which show that faults really occurred and that the cluster made progress meanwhile. */
export interface RunCounts {
  events: number
  decisions: number
  /** Number of writes and compare-and-set operations that succeeded. */
  acknowledged: number
  refused: number
  unknown: number
  /** Reads that succeeded. */
  reads: number
  elections: number
  /** Number of membership changes that a leader accepted. */
  configurationChanges: number
  snapshotsMade: number
  snapshotsInstalled: number
  compactions: number
  crashes: number
  nodesReplaced: number
  logsLost: number
  rollbacks: number
  groupsRecreated: number
  framesReplayed: number
  framesDamaged: number
  /** Number of times that a replica quiesced. */
  sleeps: number
  /** Number of times that entries were read from the simulated disk instead of memory. */
  slowReads: number
}

export function noCounts(): RunCounts {
  return {
    events: 0,
    decisions: 0,
    acknowledged: 0,
    refused: 0,
    unknown: 0,
    reads: 0,
    elections: 0,
    configurationChanges: 0,
    snapshotsMade: 0,
    snapshotsInstalled: 0,
    compactions: 0,
    crashes: 0,
    nodesReplaced: 0,
    logsLost: 0,
    rollbacks: 0,
    groupsRecreated: 0,
    framesReplayed: 0,
    framesDamaged: 0,
    sleeps: 0,
    slowReads: 0,
  }
}

export function addCounts(sum: RunCounts, more: RunCounts): void {
  for (const name of Object.keys(sum) as (keyof RunCounts)[]) sum[name] += more[name]
}
