import { counted, durationText } from '../../../terminal/amount-text.js'
import type { ElectionStatus } from '../broker-status.js'
import type { BrokerReport } from './broker-report.js'
import type { CheckResult, Finding } from './finding.js'

/** Uses only the brokers' own responses, because no manager is ready while the metadata has no leader. */
export function checkElections(brokers: readonly BrokerReport[]): CheckResult {
  const reports = brokers.flatMap(({ response }) =>
    typeof response === 'string' || response.status.elections === undefined
      ? []
      : [{ id: response.status.brokerId, groups: response.status.elections.groups }],
  )
  return {
    findings: reports.flatMap(({ id, groups }) => groups.map((group) => missingLeader(id, group))),
    isSkipped: reports.length === 0,
    summary:
      reports.length === 0
        ? 'no broker reported its elections'
        : `no election is overdue on ${counted(reports.length, 'broker')}`,
  }
}

function missingLeader(id: number | null, election: ElectionStatus): Finding {
  const { name, count, leaderless_ms: ms, role, term, reason, remedy } = election
  const first = name === 'metadata' ? 'the metadata' : name
  const more = count > 1 ? ` The same applies to ${counted(count - 1, 'other Raft group')}.` : ''
  return {
    code: 'leader-missing',
    subject: `broker/${id}`,
    problem: `Broker ${id} has known no leader of ${first} for ${durationText(ms)} (${role} in term ${term}): ${reason}.${more}`,
    remedy,
  }
}
