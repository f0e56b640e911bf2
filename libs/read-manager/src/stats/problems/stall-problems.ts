import type { ProcessReport } from '@sluice/contracts'
import { counted, durationText, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

/** Returns one problem for each process that stalls repeatedly, even if it runs several services. */
export function stallProblems(reports: readonly ProcessReport[]): readonly Problem[] {
  const byId = new Map<string, Problem>()
  for (const { process, stalls } of reports) {
    if (stalls === undefined || byId.has(stalls.id)) continue
    const { count, windowMs, longestMs, activity } = stalls
    byId.set(stalls.id, {
      kind: 'process_stalling',
      severity: 'warning',
      summary: `The event loop of ${process} has stalled ${counted(count, 'time', 'times')} in ${durationText(windowMs)}`,
      detail: `The longest stall took ${numberText(longestMs)} ms of CPU time, mostly for ${activity}. Every other request of that process waits during a stall. Its log names what ran in each one.`,
    })
  }
  return [...byId.values()]
}
