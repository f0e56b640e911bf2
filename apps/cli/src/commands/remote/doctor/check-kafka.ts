import type { KafkaAddress } from '../../../data-directory/cluster-file.js'
import { addressOf, type BrokerView, livenessOf } from '../broker-view.js'
import type { CheckResult, Finding } from './finding.js'

/** Connects to an address as a Kafka client. Returns why that fails, or undefined if it succeeds. */
export type KafkaProbe = (address: KafkaAddress) => Promise<string | undefined>

interface ProbeResult {
  readonly brokerId: number
  readonly listener: string
  readonly address: string
  readonly failure: string | undefined
}

/**
 * Connects to every advertised Kafka address of the running brokers. A client uses one listener on all brokers, so a
 * listener that works on all of them passes the check, and the other listeners count as meant for other networks.
 *
 * @param isLocal whether the cluster runs on this machine, from which its addresses must then be reachable
 */
export async function checkKafka(
  views: readonly BrokerView[],
  isLocal: boolean,
  probe: KafkaProbe,
): Promise<CheckResult> {
  const brokers = views.filter((view) => livenessOf(view) === 'alive' && view.state !== 'joining')
  const results = await Promise.all(brokers.flatMap((broker) => probeBroker(broker, probe)))
  if (results.length === 0)
    return { findings: [], isSkipped: true, summary: 'no running broker has a Kafka listener' }
  const missing = brokers.filter((broker) => broker.kafka_listeners.length === 0).map(missingListener)
  const failed = results.filter(({ failure }) => failure !== undefined)
  const reached = new Set(
    results.filter(({ failure }) => failure === undefined).map(({ listener }) => listener),
  )
  const usable = [...reached].filter((name) => failed.every(({ listener }) => listener !== name))
  if (usable.length > 0) {
    const others = failed.map(({ listener, address }) => `${listener}://${address}`).join(', ')
    const note = others === '' ? '' : `; not reachable from this machine: ${others}`
    return { findings: missing, summary: `reachable through listener ${usable.join(', ')}${note}` }
  }
  const isFault = ({ listener }: ProbeResult): boolean => isLocal || reached.has(listener)
  return {
    findings: [...missing, ...failed.filter(isFault).map(unreachableAddress)],
    isSkipped: reached.size === 0,
    summary: 'no listener is reachable from this machine',
    unchecked: failed
      .filter((one) => !isFault(one))
      .map((one) => `${problemOf(one)} It may be meant for another network.`),
  }
}

function probeBroker(broker: BrokerView, probe: KafkaProbe): Promise<ProbeResult>[] {
  return broker.kafka_listeners.map(async (listener) => ({
    brokerId: broker.broker_id,
    listener: listener.name,
    address: addressOf(listener),
    failure: await probe(listener),
  }))
}

function problemOf({ brokerId, listener, address, failure = '' }: ProbeResult): string {
  return `Broker ${brokerId} advertises ${address} for the Kafka listener ${listener}, which a client on this machine cannot use: ${failure}.`
}

function unreachableAddress(result: ProbeResult): Finding {
  return {
    code: 'kafka-unreachable',
    subject: result.address,
    problem: problemOf(result),
    remedy:
      'Open the port, or advertise an address that clients can reach: set SLUICE_KAFKA_ADVERTISED_HOST for "sluice start" and Docker Compose, and BROKER_KAFKA_ADVERTISED_LISTENERS otherwise.',
  }
}

function missingListener({ broker_id: id }: BrokerView): Finding {
  return {
    code: 'kafka-listener-missing',
    subject: `broker/${id}`,
    problem: `Broker ${id} has no Kafka listener, so Kafka clients cannot use the partitions that it leads.`,
    remedy: 'Restart it with the same Kafka settings as the other brokers.',
  }
}
