import type { ProcessReport } from '@sluice/contracts'
import { bytesText, LIMIT_REPORTED_MS } from '@sluice/foundation'
import { durationText, numberText } from './amount-text.js'
import type { Problem } from './problem.js'

/** Returns one problem for each limit that a process has reached. It names all services that share that process. */
export function reachedLimitProblems(reports: readonly ProcessReport[]): readonly Problem[] {
  const reached = reports.flatMap(({ process, limits = [] }) => limits.map((limit) => ({ process, limit })))
  return Array.from(Map.groupBy(reached, ({ limit }) => limit.id).values(), (alike) => {
    const { name, max, remedy, onlyDelays } = alike[0]!.limit
    const services = [...new Set(alike.map(({ process }) => process))].sort()
    const place = services.length === 1 ? services[0]! : `the process of ${services.join(', ')}`
    const amount = name.includes('bytes') ? bytesText(max) : numberText(max)
    return {
      kind: 'limit_usage',
      severity: onlyDelays === true ? 'warning' : 'error',
      summary: `The limit ${name} is reached in ${place}`,
      detail: `The limit is ${amount}, and was reached within the last ${durationText(LIMIT_REPORTED_MS)}. ${remedy}`,
    }
  })
}
