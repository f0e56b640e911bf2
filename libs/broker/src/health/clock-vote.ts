import { CLOCK_TOLERANCE_MS } from '@sluice/service'

/** A broker's clocks at one instant, which is the same for all readings of a vote. */
export interface ClockReading {
  readonly machineTime: number
  /** Absent if the broker has not agreed on the time since it started. */
  readonly clusterTime?: number | undefined
  readonly errorMs: number
}

export interface ClockVote {
  /**
   * - `majority`: the clocks of a majority agree, and a broker already uses their time.
   * - `new-time`: they agree on a time that no broker uses. They may share a wrong time server or hypervisor.
   * - `fallback`: the best guess for a broker that has no cluster time yet.
   */
  readonly basis: 'majority' | 'new-time' | 'fallback'
  readonly timeMs: number
  readonly errorMs: number
}

/**
 * Chooses the cluster time, or returns `undefined` if the broker should keep what it has.
 * @param peers one reading for each peer that has responded
 * @param cluster.recordedAt the newest time that the cluster has recorded, which the true time cannot precede, or 0
 */
export function voteOnTime(
  own: ClockReading,
  peers: readonly ClockReading[],
  cluster: { readonly brokerCount: number; readonly recordedAt: number },
): ClockVote | undefined {
  const readings = [own, ...peers].sort((a, b) => a.machineTime - b.machineTime)
  const isMajority = (some: readonly ClockReading[]): boolean => 2 * some.length > cluster.brokerCount
  // If a majority agrees, the median belongs to it.
  const median = readings[(readings.length - 1) >> 1]!
  const agrees = (timeMs = Infinity): boolean => Math.abs(timeMs - median.machineTime) <= CLOCK_TOLERANCE_MS
  const inherited = own.clusterTime === undefined ? earliestClusterTime(peers) : undefined
  if (isMajority(readings.filter(({ machineTime }) => agrees(machineTime)))) {
    const time = { timeMs: median.machineTime, errorMs: median.errorMs }
    const isConfirmed = readings.some(({ clusterTime }) => agrees(clusterTime))
    return isConfirmed ? { basis: 'majority', ...time } : (inherited ?? { basis: 'new-time', ...time })
  }
  if (inherited !== undefined || own.clusterTime !== undefined || !isMajority(readings)) return inherited
  // A young cluster's metadata is known only once its Raft log has been replayed.
  if (cluster.recordedAt === 0) return undefined
  // The earliest candidate is the safe one, because only an early deletion or release is irreversible.
  const { machineTime, errorMs } =
    readings.find((one) => one.machineTime >= cluster.recordedAt - CLOCK_TOLERANCE_MS) ?? readings.at(-1)!
  return { basis: 'fallback', timeMs: machineTime, errorMs }
}

function earliestClusterTime(peers: readonly ClockReading[]): ClockVote | undefined {
  return peers
    .flatMap(({ clusterTime, errorMs }): ClockVote[] =>
      clusterTime === undefined ? [] : [{ basis: 'fallback', timeMs: clusterTime, errorMs }],
    )
    .sort((a, b) => a.timeMs - b.timeMs)[0]
}
