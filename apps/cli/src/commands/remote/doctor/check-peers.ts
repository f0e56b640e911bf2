import { QUORUM_REMEDY } from '../../../recovery/quorum-remedy.js'
import { counted } from '../../../terminal/amount-text.js'
import type { BrokerReport } from './broker-report.js'
import type { CheckResult, Finding } from './finding.js'

export interface LocalProcess {
  readonly name: string
  readonly kind: string
  readonly isAlive: boolean
  readonly logFile: string
}

export interface PeerFacts {
  /** The cluster's processes on this machine. Empty if the cluster is remote or stopped. */
  readonly processes: readonly LocalProcess[]
  readonly brokers: readonly BrokerReport[]
  /** Why the cluster is unreachable. Undefined if it responded or was not queried. */
  readonly silence: string | undefined
  /** Why the cluster cannot store messages. Undefined if it is ready or was not queried. */
  readonly notReady: string | undefined
}

export function checkPeers({ processes, brokers, silence, notReady }: PeerFacts): CheckResult {
  const missing = processes.filter(({ isAlive }) => !isAlive)
  if (processes.length > 0 && missing.length === processes.length)
    return { findings: [clusterDown(missing)], summary: '' }
  const away = brokers.filter(isDown)
  // Report a broker only once if it is both not running and unreachable.
  const named = new Set(away.map(({ name }) => name.replace(' ', '-')))
  const findings: Finding[] = [
    ...missing.filter(({ name }) => !named.has(name)).map(missingProcess),
    ...away.map((broker) => missingBroker(broker, away.length * 2 < brokers.length)),
    ...(silence === undefined
      ? []
      : [
          {
            code: 'cluster-unreachable' as const,
            subject: 'cluster',
            problem: `The cluster does not respond: ${silence}.`,
            remedy:
              'Start the cluster, or pass its address with --url. If it is running, check the log of its load balancer, or name its brokers with --broker.',
          },
        ]),
    ...(notReady === undefined
      ? []
      : [
          {
            code: 'cluster-not-ready' as const,
            subject: 'cluster',
            problem: `The cluster cannot store messages: ${notReady}.`,
            remedy: `Each partition needs a quorum. ${QUORUM_REMEDY}. The health check names other causes.`,
          },
        ]),
  ]
  const unchecked = brokers.flatMap((broker) =>
    isDown(broker) || typeof broker.response !== 'string'
      ? []
      : [
          `${broker.name} is serving the cluster, but is unreachable from this machine (${broker.address}: ${broker.response}), so its clock and cluster id were not checked.`,
        ],
  )
  const summary =
    brokers.length === 0 ? 'the cluster is not running' : `${counted(brokers.length, 'broker')} responded`
  return { findings, isSkipped: brokers.length === 0, summary, unchecked }
}

/** True if the cluster has marked the broker dead, or neither the cluster nor this command can reach it. */
function isDown({ view, response }: BrokerReport): boolean {
  const isSilentHere = typeof response === 'string'
  if (view === undefined) return isSilentHere
  return view.status === 'dead' || (view.version === null && isSilentHere)
}

function missingBroker({ name, address, view }: BrokerReport, isMajorityAlive: boolean): Finding {
  const ifLost = isMajorityAlive
    ? '"sluice broker remove" moves its replicas to other brokers'
    : 'and the cluster has no quorum without it, run "sluice recover plan" (see docs/operating/recovery.md)'
  const since = view === undefined ? '' : ` It was last seen at ${view.last_seen}.`
  return {
    code: 'broker-missing',
    subject: view === undefined ? address : `broker/${view.broker_id}`,
    problem: `${name.charAt(0).toUpperCase()}${name.slice(1)} does not respond at ${address}.${since}`,
    remedy: `Restart it with its data directory, or find out why it stopped with "sluice why broker/${view?.broker_id ?? '<id>'}". If it is permanently lost, ${ifLost}.`,
  }
}

function missingProcess({ name, kind, logFile }: LocalProcess): Finding {
  return {
    code: kind === 'broker' ? 'broker-missing' : 'process-missing',
    subject: name,
    problem: `The process ${name} is not running.`,
    remedy: `The supervisor restarts it automatically. If it keeps exiting, see ${logFile}.`,
  }
}

function clusterDown(missing: readonly LocalProcess[]): Finding {
  return {
    code: 'cluster-down',
    subject: 'cluster',
    problem: `${missing.length === 1 ? "The cluster's only process is not" : `None of the cluster's ${missing.length} processes is`} running, but the cluster was not shut down: ${missing.length === 1 ? 'it was' : 'they were'} killed, or the machine was restarted.`,
    remedy: 'Restart the cluster with "sluice start". No acknowledged message has been lost.',
  }
}
