import type { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { networkReason } from '@sluice/foundation'

export type ClusterHealth = Pick<ResponseOf<'getOverview'>, 'verdict' | 'problems' | 'unchecked'>
export type Problem = ClusterHealth['problems'][number]

/** Returns the verdict of `GET /overview`, or `unknown` if the cluster does not give one. */
export async function clusterHealth(sluice: Pick<Sluice, 'request'>): Promise<ClusterHealth> {
  try {
    const overview: Partial<ClusterHealth> = await sluice.request('GET', '/overview')
    const { verdict, problems = [], unchecked = [] } = overview
    if (verdict !== undefined) return { verdict, problems, unchecked }
    return {
      verdict: problems.some(({ severity }) => severity === 'error') ? 'error' : 'unknown',
      problems,
      unchecked: ['The cluster runs an older version, which does not check disk space, limits or handlers.'],
    }
  } catch (error) {
    return {
      verdict: 'unknown',
      problems: [],
      unchecked: [`Could not get the problems of the cluster: ${networkReason(error)}`],
    }
  }
}
