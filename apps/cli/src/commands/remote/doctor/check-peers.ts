import { counted } from '../../../terminal/amount-text.js'
import type { BrokerReport } from './broker-report.js'
import type { CheckResult, Finding } from './finding.js'

/** A process of the cluster on this machine that should run. */
export interface LocalProcess {
  readonly name: string
  readonly kind: string
  readonly isAlive: boolean
  readonly logFile: string
}

export interface PeerFacts {
  /** Empty when the cluster is on other machines, or stopped. */
  readonly processes: readonly LocalProcess[]
  readonly brokers: readonly BrokerReport[]
  /** Why the cluster does not answer; undefined when it does, or was not asked. */
  readonly silence: string | undefined
  /** Why the cluster cannot store messages; undefined when it can, or was not asked. */
  readonly notReady: string | undefined
}

/** Looks for processes that do not run, and brokers that do not answer. */
export function checkPeers({ processes, brokers, silence, notReady }: PeerFacts): CheckResult {
  const missing = processes.filter(({ isAlive }) => !isAlive)
  if (processes.length > 0 && missing.length === processes.length)
    return { findings: [clusterDown(missing)], summary: '' }
  const away = brokers.filter(isAway)
  // A broker that is missing here is found by its name as well.
  const named = new Set(away.map(({ name }) => name.replace(' ', '-')))
  const findings: Finding[] = [
    ...missing.filter(({ name }) => !named.has(name)).map(missingProcess),
    ...away.map(missingBroker),
    ...(silence === undefined
      ? []
      : [
          {
            code: 'cluster-unreachable' as const,
            subject: 'cluster',
            problem: `The cluster does not answer: ${silence}.`,
            remedy:
              'Start it, or name its address with --url. Where it runs, the log of its load balancer says more.',
          },
        ]),
    ...(notReady === undefined
      ? []
      : [
          {
            code: 'cluster-not-ready' as const,
            subject: 'cluster',
            problem: `The cluster cannot store messages: ${notReady}.`,
            remedy:
              'Start the brokers that are missing; a majority of the replicas of a partition has to run.',
          },
        ]),
  ]
  const unchecked = brokers.flatMap((broker) =>
    isAway(broker) || typeof broker.answer !== 'string'
      ? []
      : [
          `${broker.name} serves the cluster, but does not answer here (${broker.address}: ${broker.answer}): its clock and cluster are not compared.`,
        ],
  )
  const summary =
    brokers.length === 0
      ? 'the cluster does not run now'
      : `answers from ${counted(brokers.length, 'broker')}`
  return { findings, isSkipped: brokers.length === 0, summary, unchecked }
}

/** A broker that answers here was only too busy to answer the cluster in time, unless it counts as dead there. */
function isAway({ view, answer }: BrokerReport): boolean {
  const isSilentHere = typeof answer === 'string'
  if (view === undefined) return isSilentHere
  return view.status === 'dead' || (view.version === null && isSilentHere)
}

function missingBroker({ name, address, view }: BrokerReport): Finding {
  const since = view === undefined ? '' : ` It was last heard of at ${view.last_seen}.`
  return {
    code: 'broker-missing',
    subject: view === undefined ? address : `broker/${view.broker_id}`,
    problem: `${name.charAt(0).toUpperCase()}${name.slice(1)} does not answer at ${address}.${since}`,
    remedy: `Start it again with its data directory, or see what ended it: "sluice why broker/${view?.broker_id ?? '<id>'}". When it is lost for good, "sluice broker remove" gives its replicas to others.`,
  }
}

function missingProcess({ name, kind, logFile }: LocalProcess): Finding {
  return {
    code: kind === 'broker' ? 'broker-missing' : 'process-missing',
    subject: name,
    problem: `The process ${name} does not run.`,
    remedy: `The cluster starts it again by itself; when it keeps ending, ${logFile} says why.`,
  }
}

function clusterDown(missing: readonly LocalProcess[]): Finding {
  return {
    code: 'cluster-down',
    subject: 'cluster',
    problem: `None of the ${missing.length} processes of the cluster runs, and nobody stopped it: they were killed, or the machine was restarted.`,
    remedy: 'Start it again with "sluice start"; everything that was acknowledged is there.',
  }
}
