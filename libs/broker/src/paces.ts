import { Pace } from '@sluice/foundation'

/** The share of the time that each kind of background work may take. The share of compression is a setting. */
export const PACES = {
  /** Advancing the cursors of all filtered groups. */
  filters: new Pace({ percent: 25, pauseMsMax: 1000 }),
  /** Compaction waits for joining, so the pause is bounded. */
  joining: new Pace({ percent: 25, pauseMsMax: 10_000 }),
  /** Retrying a salvage that failed. Flushes wait while it runs. */
  salvage: new Pace({ percent: 20 }),
  /** Retrying to combine the state of replicas that are all damaged. */
  combining: new Pace({ percent: 20, pauseMsMax: 30_000 }),
  compaction: new Pace({ percent: 10 }),
  /** Scanning all partitions for metrics and statistics. */
  partitionScan: new Pace({ percent: 2 }),
  /** Checking and comparing the state of one Raft group. */
  stateScrub: new Pace({ percent: 5, pauseMsMax: 900_000 }),
} as const
