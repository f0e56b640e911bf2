import { systemClock } from '@sluice/foundation'
import { type BoundsRow, runBounds } from '../bounds-run.js'
import { reportGoal } from '../goal.js'
import { print, progress, writeJson } from '../output.js'
import type { RunContext } from '../runner.js'

interface Flags {
  readonly url: string
  readonly connections: number[]
  readonly seconds: number
  readonly topics: number
  readonly partitions: number
  readonly actors: number
  readonly pid?: number
  readonly beside?: string
  readonly besidePid?: number
  readonly rounds: number
  readonly json?: string
}

export async function run(
  { url, pid, beside, besidePid, connections, partitions, json, ...flags }: Flags,
  { signal }: RunContext,
): Promise<boolean> {
  const rows = await runBounds({
    ...flags,
    cluster: { url, pid },
    beside: beside === undefined ? undefined : { url: beside, pid: besidePid },
    connections: connections[0]!,
    partitionsPerTopic: partitions,
    runTag: systemClock.now().toString(36),
    say: progress,
    signal,
  })
  for (const row of rows) print(describe(row))
  if (json !== undefined) writeJson(json, rows)
  reportGoal(rows.every(({ missedGoals }) => missedGoals.length === 0))
  return rows.every(({ faults }) => faults.length === 0)
}

function describe(row: BoundsRow): string {
  const cost = (ms: number | undefined): string => (ms === undefined ? '' : `, ${ms.toFixed(2)} ms of CPU`)
  const small = `${Math.round(row.small)}/s (p99 ${Math.round(row.p99SmallMs)} ms${cost(row.costSmallMs)})`
  const full = `${Math.round(row.full)}/s (p99 ${Math.round(row.p99FullMs)} ms${cost(row.costFullMs)})`
  const verdict = [
    ...row.faults.map((fault) => `; FAILED: ${fault}`),
    ...row.missedGoals.map((goal) => `; ${goal}`),
  ].join('')
  return `${row.scenario}: small ${small}, full ${full}${verdict}`
}
