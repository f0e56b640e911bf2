import type { BrokerReport } from './broker-report.js'
import type { CheckResult, Finding } from './finding.js'

/** A broker's directory, and the cluster that it belongs to. */
export interface BrokerDirectory {
  readonly path: string
  readonly clusterId: string
}

/**
 * Finds brokers, and directories of brokers, that belong to another cluster.
 * @param clusterId of the data directory; without one the cluster is that of most brokers
 */
export function checkClusters(
  clusterId: string | undefined,
  directories: readonly BrokerDirectory[],
  brokers: readonly BrokerReport[],
): CheckResult {
  const answers = brokers.flatMap(({ name, address, answer }) =>
    typeof answer === 'string' || answer.status.clusterId === ''
      ? []
      : [{ name, address, clusterId: answer.status.clusterId }],
  )
  const own = clusterId ?? mostCommon([...answers, ...directories].map((one) => one.clusterId))
  const findings: Finding[] = [
    ...directories
      .filter((one) => one.clusterId !== own)
      .map(({ path, clusterId: other }) => ({
        code: 'clusters-mixed' as const,
        subject: path,
        problem: `${path} belongs to cluster ${other}, and the data directory to cluster ${own}.`,
        remedy:
          'Put the directory back that belongs there. If it is lost, take the broker out with "sluice broker remove", and add a new one.',
      })),
    ...answers
      .filter((one) => one.clusterId !== own)
      .map(({ name, address, clusterId: other }) => ({
        code: 'clusters-mixed' as const,
        subject: address,
        problem: `At ${address}, where ${name} should be, a broker of cluster ${other} answers. This cluster is ${own}.`,
        remedy: 'Stop that broker, or give it another port, and start the right one.',
      })),
  ]
  return {
    findings,
    isSkipped: own === undefined,
    summary: own === undefined ? 'no cluster yet' : `all of cluster ${own}`,
  }
}

function mostCommon(ids: readonly string[]): string | undefined {
  const counts = new Map<string, number>()
  for (const id of ids) counts.set(id, (counts.get(id) ?? 0) + 1)
  return [...counts].sort(([, a], [, b]) => b - a)[0]?.[0]
}
