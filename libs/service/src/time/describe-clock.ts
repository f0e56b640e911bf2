import type { Metrics } from '../metrics/metrics.js'
import type { ClockSync } from './clock-sync.js'

export function describeClock(
  metrics: Metrics,
  time: Pick<ClockSync, 'clock' | 'clusterClock' | 'report'>,
): void {
  metrics.gauge(
    'sluice_clock_time_seconds',
    'Current time of the process, in seconds since the epoch',
    () => time.clock.now() / 1000,
  )
  metrics.gauge(
    'sluice_clock_rejected_skew_seconds',
    "How far the machine's clock is ahead of the cluster time while it is rejected; 0 while it is used",
    () => time.clusterClock.skewMs / 1000,
  )
  metrics.gauge(
    'sluice_clock_offset_seconds',
    "Correction to add to the machine's clock according to NTP; absent until a server has responded",
    () => {
      const { offsetMs } = time.report
      return offsetMs === null ? [] : offsetMs / 1000
    },
  )
}
