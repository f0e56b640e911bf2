import type { ClusterHealth, Problem } from '../cluster-health.js'
import type { CheckResult, Finding } from './finding.js'

/** Reports the problems that the cluster finds itself. Only its errors are faults. */
export function checkHealth(health: ClusterHealth | undefined): CheckResult {
  if (health === undefined) return { findings: [], isSkipped: true, summary: 'the cluster is not running' }
  const { verdict, problems, unchecked } = health
  return {
    findings: problems.filter(({ severity }) => severity === 'error').map(findingOf),
    warnings: problems.filter(({ severity }) => severity === 'warning').map(findingOf),
    isSkipped: verdict === 'unknown',
    summary: `the verdict is ${verdict}`,
    unchecked,
  }
}

function findingOf(problem: Problem): Finding {
  const { kind, summary, detail } = problem
  return { code: kind, subject: subjectOf(problem), problem: `${summary}.`, remedy: detail }
}

function subjectOf({ broker_id: broker, group, topic }: Problem): string {
  if (broker !== undefined) return `broker/${broker}`
  if (group !== undefined) return `group/${group}`
  return topic === undefined ? 'cluster' : `topic/${topic}`
}
