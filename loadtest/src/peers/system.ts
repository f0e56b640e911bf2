import type { Closers } from '@sluice/foundation'
import type { NamedProcess } from '../cpu-meter.js'

/** The systems that `--peers` can name. `single` is Sluice in one process. */
export const PEER_NAMES = ['rabbitmq', 'nats', 'single', 'bullmq', 'bullmq-postgres', 'pg-boss'] as const
export type PeerName = (typeof PEER_NAMES)[number]
/** `baseline` is the Sluice cluster of another checkout. */
export type SystemName = 'sluice' | 'baseline' | PeerName

export const SINGLE_NODE_PEERS: readonly PeerName[] = ['bullmq', 'bullmq-postgres', 'pg-boss']

/** Process names that all metered systems share. */
export const BROKERS = 'brokers'
export const CLIENT = 'client'

/** What a client process needs to know about a system's running servers. */
export interface Deployment {
  readonly address: string
  /** The processes whose CPU time and memory are metered. */
  readonly processes?: readonly NamedProcess[]
  /** The ports on which Sluice's brokers report their flush progress. */
  readonly brokerPorts?: readonly number[]
  /** The Kafka listeners of Sluice's brokers, as `host:port`. */
  readonly kafkaBrokers?: readonly string[]
  readonly dataDirectory?: string
  /** The checkout that supplies Sluice's client library. */
  readonly checkout?: string
}

export interface SystemDescription {
  readonly name: SystemName
  readonly title: string
  /** The name of the server software, to which its version is appended. */
  readonly server: string
  /** The npm package of the client library. */
  readonly library: string
  /** What has happened to a message when its publish is acknowledged. */
  readonly durability: string
  /** How a worker fetches and acknowledges messages. */
  readonly workers: string
}

export interface System extends SystemDescription {
  /** @throws Error that names the package to install if the system's programs are missing */
  checkInstalled?(): void
  /** Starts the servers on free ports of 127.0.0.1, with their data in a temporary folder. */
  start(closers: Closers, signal: AbortSignal): Promise<Deployment>
}

export function isSluiceCluster(name: SystemName): boolean {
  return name === 'sluice' || name === 'baseline'
}
