import type { Sluice } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { networkReason } from '@sluice/foundation'

export type ClusterHealth = Pick<ResponseOf<'getOverview'>, 'verdict' | 'problems' | 'unchecked'>
export type Problem = ClusterHealth['problems'][number]

export interface StrictFlag {
  readonly strict?: boolean
}

export const STRICT_HELP = 'also exit with 1 for an error of a single consumer group'

/** Returns the verdict of `GET /overview`, or `unknown` if the cluster does not give one. */
export async function clusterHealth(sluice: Pick<Sluice, 'request'>): Promise<ClusterHealth> {
  try {
    const { verdict, problems, unchecked } = (await sluice.request('GET', '/overview')) as ClusterHealth
    return { verdict, problems, unchecked }
  } catch (error) {
    return {
      verdict: 'unknown',
      problems: [],
      unchecked: [`Could not get the problems of the cluster: ${networkReason(error)}`],
    }
  }
}

/** Returns true if a problem makes the command exit with 1. */
export function isFault(problem: Problem, { strict = false }: StrictFlag): boolean {
  const { severity, instances = [problem] } = problem
  return severity === 'error' && (strict || instances.some(({ group }) => group === undefined))
}

/** Returns the summaries of a combined row's problems, except for the first, which its detail describes. */
export function otherInstances({ instances = [], count = 0 }: Problem): readonly string[] {
  const summaries = instances.slice(1).map(({ summary }) => `${summary}.`)
  return count > instances.length ? [...summaries, `And ${count - instances.length} more.`] : summaries
}
