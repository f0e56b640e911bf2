import type { KafkaAddress, ProcessEntry } from '../data-directory/cluster-file.js'
import { hostAndPort } from './address.js'
import type { PortRequest } from './ports.js'
import { StartRejectedError } from './start-rejected.js'

export const DEFAULT_KAFKA_PORT = 9092
const PORT_MAX = 65_535
const REMEDY = 'choose other Kafka ports with --kafka-port or SLUICE_KAFKA_PORT (0 picks free ports)'

export interface KafkaShape {
  readonly advertisedHost: string
  /** The port that the user chose for the first broker. 0 picks free ports, and `undefined` the default ports. */
  readonly firstPort: number | undefined
}

export const kafkaPortName = (brokerName: string): string => `Kafka listener of ${brokerName}`

/**
 * Returns the request for a broker's Kafka port. A port that the user chose is required. Otherwise the broker prefers
 * its previous port, then its default port.
 *
 * @param cluster the host and the public port of the cluster
 * @throws StartRejectedError if the chosen port is out of range or is the public port
 */
export function kafkaPortRequest(
  { firstPort }: KafkaShape,
  cluster: { readonly host: string; readonly port: number },
  broker: { readonly name: string; readonly number: number },
  before: ReadonlyMap<string, number>,
): PortRequest {
  const name = kafkaPortName(broker.name)
  const { host } = cluster
  const port = (firstPort ?? DEFAULT_KAFKA_PORT) + broker.number - 1
  if (firstPort === undefined || firstPort === 0) {
    const ports = [before.get(name), firstPort === 0 ? undefined : port].filter((one) => one !== undefined)
    return { name, host, preferred: ports.filter((one) => one !== cluster.port) }
  }
  if (port > PORT_MAX || port === cluster.port)
    throw new StartRejectedError(
      `The ${name} needs port ${port}, which is ${port > PORT_MAX ? `above ${PORT_MAX}` : 'the public port'}; ${REMEDY}`,
    )
  return { name, host, preferred: [port], remedy: REMEDY }
}

export function kafkaEnv(host: string, advertised: KafkaAddress | undefined): Record<string, string> {
  if (advertised === undefined) return { BROKER_KAFKA_LISTENERS: '', BROKER_KAFKA_ADVERTISED_LISTENERS: '' }
  return {
    BROKER_KAFKA_LISTENERS: `default://${hostAndPort(host, advertised.port)}`,
    BROKER_KAFKA_ADVERTISED_LISTENERS: `default://${hostAndPort(advertised.host, advertised.port)}`,
  }
}

/** Returns the bootstrap servers for Kafka clients, as `host:port` in broker order. */
export function kafkaBrokers(processes: readonly ProcessEntry[]): string[] {
  return processes.flatMap(({ kafka }) => (kafka === undefined ? [] : [hostAndPort(kafka.host, kafka.port)]))
}

/** Describes each Kafka listener that did not get its preferred port. */
export function movedKafkaPorts(
  requests: readonly PortRequest[],
  ports: ReadonlyMap<string, number>,
): string[] {
  return requests
    .filter(({ name }) => name.startsWith(kafkaPortName('')))
    .flatMap(({ name, preferred: [wanted] }) =>
      wanted === undefined || wanted === ports.get(name)
        ? []
        : [`port ${wanted} is in use, so the ${name} uses port ${ports.get(name) ?? 0}`],
    )
}
