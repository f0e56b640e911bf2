import { quantile } from '@sluice/foundation'
import { checkWritable, print, progress, writeJson } from '../output.js'
import type { RunContext } from '../runner.js'
import { CASES } from '../stalls/cases/index.js'
import { measure, type Measurement } from '../stalls/measure.js'
import { type ClusterFlags, ProbedCluster } from '../stalls/probed-cluster.js'
import { faultsOf, growthOf, HEADING, linesOf, verdictOf } from '../stalls/report.js'
import { Site } from '../stalls/site.js'

interface Flags extends ClusterFlags {
  readonly only?: RegExp
  readonly skip?: RegExp
  readonly list?: boolean
  readonly size: number
  readonly burst: number
  readonly cpuSeconds: number
  readonly turnMs: number
  readonly growth: boolean
  readonly json?: string
}

/** The cluster is left alone for this long after every few cases. */
const USUAL = { durationMs: 2000, everyCases: 25 }

export async function run(flags: Flags, { closers, signal }: RunContext): Promise<boolean> {
  const { only, skip, size, turnMs, json } = flags
  const cases = CASES.filter(({ name }) => only?.test(name) !== false && skip?.test(name) !== true)
  if (cases.length === 0) throw new Error('no case matches; --list prints their names')
  if (flags.list === true) {
    for (const { name } of cases) print(name)
    return true
  }
  if (json !== undefined) checkWritable(json)
  const cluster = await ProbedCluster.start(flags, closers)
  const all: Measurement[] = []
  const smallerOf = ({ name, phase, size: own }: Measurement): Measurement | undefined =>
    phase === 'once'
      ? all.find((one) => one.name === name && one.phase === phase && one.size < own)
      : undefined
  const rows: object[] = []
  const sites = [new Site(cluster, size, flags.burst)]
  if (flags.growth) sites.unshift(new Site(cluster, Math.round(size / 10), 0))
  for (const site of sites) {
    const isFull = site.size === size
    progress(isFull ? HEADING : 'Running each case once with a tenth of the data, and printing only faults.')
    for (const [index, one] of cases.entries()) {
      signal.throwIfAborted()
      if (one.isDisruptive === true && !isFull) continue
      if (index === 0 || (isFull && index % USUAL.everyCases === 0 && one.isDisruptive !== true))
        await cluster.measureUsual(USUAL.durationMs)
      const { usualP99Ms } = cluster
      for await (const measurement of measure(one, site, flags.cpuSeconds * 1000)) {
        all.push(measurement)
        const faults = faultsOf(measurement, turnMs)
        const smaller = smallerOf(measurement)
        const { publishesMs, ...figures } = measurement
        const growth = smaller && growthOf(measurement, smaller)
        rows.push({ ...figures, publishP99Ms: quantile(publishesMs, 0.99), growth, faults })
        if (faults.length > 0 || (isFull && measurement.phase !== 'setup'))
          print(linesOf(measurement, usualP99Ms, turnMs, smaller).join('\n'))
      }
      if (json !== undefined) writeJson(json, { usualP99Ms, rows })
    }
  }
  const { usualP99Ms } = cluster
  const verdict = verdictOf(all, usualP99Ms, turnMs)
  print(`\n${verdict.lines.join('\n')}`)
  if (json !== undefined) writeJson(json, { usualP99Ms, verdict, rows })
  return verdict.isPassed
}
