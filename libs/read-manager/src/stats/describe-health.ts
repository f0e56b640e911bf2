import { PROBLEM_KINDS } from '@sluice/contracts'
import { endedWithin } from '@sluice/foundation'
import type { Labels, Metrics } from '@sluice/service'
import { type Health, healthOf, SEVERITIES } from './problems/verdict.js'

/** Longer than the timeout of a broker that hangs, and shorter than Prometheus's default scrape timeout. */
const WAIT_MS = 8000
const VERDICTS = ['healthy', 'warning', 'unknown', 'error'] as const

/** Registers the metrics of the health verdict. Both use one evaluation per scrape. */
export function describeHealth(metrics: Metrics, evaluate: () => Promise<Health>): void {
  let pending: Promise<Health> | undefined
  const read = (): Promise<Health> => (pending ??= orUnknown(evaluate()).finally(() => (pending = undefined)))
  metrics.gauge(
    'sluice_health',
    '1 for the current health verdict of the cluster, and 0 for the others',
    async () => {
      const current = (await read()).verdict
      return VERDICTS.map((verdict): [Labels, number] => [{ verdict }, Number(verdict === current)])
    },
  )
  metrics.gauge('sluice_problems', 'Current problems of the cluster, as in `GET /overview`', async () => {
    const { problems } = await read()
    return PROBLEM_KINDS.flatMap((kind) =>
      SEVERITIES.map((severity): [Labels, number] => [
        { kind, severity },
        problems
          .filter((row) => row.kind === kind && row.severity === severity)
          .reduce((sum, { count = 1 }) => sum + count, 0),
      ]),
    )
  })
}

async function orUnknown(evaluation: Promise<Health>): Promise<Health> {
  let health = healthOf([], ['The evaluation failed or timed out.'])
  await endedWithin([evaluation.then((result) => (health = result))], WAIT_MS)
  return health
}
