import { systemClock, sharedInterval } from '@sluice/foundation'
import { stallCount } from '../stalls/stall-watch.js'
import { Histogram } from './histogram.js'
import type { Metrics } from './metrics.js'

const LOOK_MS = 500
/** In seconds. */
const DELAY_BOUNDS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5]

/** Registers the metrics that every process has. Returns a function that stops sampling the event loop. */
export function measureProcess(metrics: Metrics): () => void {
  const startedAt = systemClock.now() / 1000 - process.uptime()
  metrics.gauge(
    'sluice_process_start_time_seconds',
    'Start time of the process, in seconds since the epoch',
    () => startedAt,
  )
  metrics.counter('sluice_process_cpu_seconds_total', 'CPU time of the process, by mode', () => {
    const { user, system } = process.cpuUsage()
    return [
      [{ mode: 'user' }, user / 1e6],
      [{ mode: 'system' }, system / 1e6],
    ]
  })
  metrics.gauge(
    'sluice_process_memory_bytes',
    'Memory of the process: resident, used heap and external',
    () => {
      const { rss, heapUsed, external } = process.memoryUsage()
      return [
        [{ part: 'resident' }, rss],
        [{ part: 'heap_used' }, heapUsed],
        [{ part: 'external' }, external],
      ]
    },
  )
  metrics.counter(
    'sluice_event_loop_stalls_total',
    'Turns of the event loop that took over 100 ms of CPU time',
    stallCount,
  )
  const delays = new Histogram(DELAY_BOUNDS)
  metrics.histogram(
    'sluice_event_loop_delay_seconds',
    'Event loop delay, sampled twice per second',
    () => delays,
  )
  return sharedInterval(LOOK_MS, (lateMs) => delays.observe(lateMs / 1000))
}
