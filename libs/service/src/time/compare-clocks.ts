import type { ClockReport, ComparedClock } from '@sluice/contracts'
import type { Clock } from '@sluice/foundation'

/** Measures the clock skew of another process. The error is at most half of the round-trip time. */
export async function compareClocks(clock: Clock, ask: () => Promise<ClockReport>): Promise<ComparedClock> {
  const sentAt = clock.now()
  const began = clock.monotonic()
  const report = await ask()
  const tookMs = clock.monotonic() - began
  return { ...report, skewMs: report.now - (sentAt + tookMs / 2) }
}
