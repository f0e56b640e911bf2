import { isDeepStrictEqual } from 'node:util'
import { toBrokerError } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import {
  DEFAULT_SETTINGS,
  FEATURES,
  type KafkaAddress,
  type MetadataCommand,
  type MetadataState,
  RUNNING_LEVELS,
  topicsToCreate,
} from '@sluice/metadata'
import type { BrokerAddress } from '../broker-address.js'
import type { BrokerConfig } from '../config.js'
import type { MetadataReplica } from '../metadata/metadata-replica.js'
import type { MetadataSource } from '../metadata/metadata-source.js'

/** How long a new cluster's first topics wait for every bootstrap member to report its rack. */
const REGISTRATION_WAIT_MS = 10_000

export interface RegistrationParts {
  readonly metadata: MetadataReplica
  readonly source: MetadataSource
  readonly clusterId: string
  readonly brokerId: number
  readonly nodeUuid: string
  readonly address: { readonly host: string; readonly port: number }
  readonly bootstrapMembers: readonly BrokerAddress[]
  readonly config: Pick<BrokerConfig, 'rack' | 'replicationFactor' | 'deadAfterMs'>
  readonly kafkaAddresses: () => readonly KafkaAddress[]
}

/** Returns true if the metadata has this broker's current address, or does not list this broker at all. */
export function isWhereKnown({
  source,
  brokerId,
  address,
}: Pick<RegistrationParts, 'source' | 'brokerId' | 'address'>): boolean {
  const known = source.state.broker(brokerId)
  return known === undefined || (known.host === address.host && known.port === address.port)
}

/** Returns true if the metadata needs a broker's current Kafka addresses, and does not have them yet. */
export function lacksKafkaAddresses(
  state: MetadataState,
  brokerId: number,
  addresses: readonly KafkaAddress[],
): boolean {
  const known = state.broker(brokerId)
  return (
    known !== undefined &&
    !isDeepStrictEqual(addresses, known.kafka ?? []) &&
    // The earliest levels reject a registration with Kafka addresses, so these wait for the raise.
    state.settings.featureLevel >= RUNNING_LEVELS.min
  )
}

/**
 * Rejects the creation of a topic in the first moments of a cluster, until every initial broker has reported its rack,
 * so that the replicas can be spread over racks. Managers retry the command. Racks do not matter when every broker gets
 * a replica.
 *
 * @throws BrokerError NO_QUORUM
 */
export function checkRacksAreKnown(state: MetadataState, command: MetadataCommand, now: number): void {
  const createsTopic =
    command.kind === 'create-queue'
      ? topicsToCreate(state, command).size > 0
      : (command.kind === 'create-topic' || command.kind === 'register-producer') &&
        state.topic(command.topic) === undefined
  if (!createsTopic) return
  const brokers = state.brokers()
  const asked = command.kind === 'create-topic' ? command.replicationFactor : undefined
  if (brokers.length <= (asked ?? state.settings.replicationFactor)) return
  const silent = brokers.find(
    ({ uuid, createdAt }) => uuid === '' && Math.abs(now - createdAt) < REGISTRATION_WAIT_MS,
  )
  if (silent !== undefined)
    throw new BrokerError(
      'NO_QUORUM',
      `The cluster is starting and broker ${silent.id} has not reported its rack yet. Retry the request.`,
      { component: 'broker', outcome: 'no' },
    )
}

/**
 * Bootstraps empty metadata, and keeps this broker's entry up to date.
 * @throws BrokerError if the metadata rejects the command or is unavailable
 */
export async function registerBroker(parts: RegistrationParts, at: number): Promise<void> {
  const { metadata, source, clusterId, brokerId, nodeUuid, address, bootstrapMembers, config } = parts
  if (metadata.serving && metadata.state.clusterId === '') {
    const brokers = bootstrapMembers.map((broker) => ({ ...broker, uuid: '' }))
    const { replicationFactor, deadAfterMs } = config
    const settings = { ...DEFAULT_SETTINGS, replicationFactor, deadAfterMs }
    await metadata.propose({ kind: 'bootstrap', at, clusterId, brokers, settings })
  }
  const known = source.state.broker(brokerId)
  if (known === undefined) return
  const { host, port } = address
  const { rack } = config
  const said = { host, port, uuid: nodeUuid, rack, features: FEATURES }
  const { features } = known
  const kafka = parts.kafkaAddresses()
  const isKafkaNew = lacksKafkaAddresses(source.state, brokerId, kafka)
  if (
    !isKafkaNew &&
    isDeepStrictEqual(said, {
      host: known.host,
      port: known.port,
      uuid: known.uuid,
      rack: known.rack,
      features,
    })
  )
    return
  const result = await source.propose({
    kind: 'update-broker',
    at,
    id: brokerId,
    ...said,
    ...(isKafkaNew ? { kafka } : {}),
  })
  if ('error' in result) throw toBrokerError(result.error)
}
