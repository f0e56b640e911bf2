import {
  BrokerLinks,
  type PartitionClient,
  partitionClient,
  PartitionLeaders,
  RetryBudget,
} from '@sluice/broker-client'
import { callRpc, RPC } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import type { BrokerPeers } from '../broker-peers.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { MemberParts } from '../member-parts.js'
import type { MetadataSource } from '../metadata/metadata-source.js'
import { intactRuns } from '../repair/intact-batches.js'
import type { PartitionReplica } from '../replica/partition-replica.js'
import { Schedulers } from './schedulers.js'

const INDEX_READ_TIMEOUT_MS = 20_000

interface Needs extends Pick<
  MemberParts,
  'clusterId' | 'brokerId' | 'config' | 'stores' | 'clock' | 'random' | 'logger' | 'restoredAt'
> {
  readonly replicas: ReadonlyMap<number, PartitionReplica>
  readonly reader: PartitionReader
  readonly peers: Pick<BrokerPeers, 'link'>
  readonly source: MetadataSource
}

export function openScheduling(needs: Needs): {
  readonly schedulers: Schedulers
  readonly client: PartitionClient
  readonly close: () => Promise<void>
} {
  const { clusterId, brokerId, config, stores, source, clock, random } = needs
  const logger = needs.logger.child({ part: 'scheduling' })
  const identity = {
    clusterId,
    nodeId: `scheduler-${brokerId}`,
    role: 'manager',
    credentials: config.credentials,
  } as const
  const links = new BrokerLinks({ identity, random, logger })
  const retries = new RetryBudget(random)
  const client = partitionClient(new PartitionLeaders(source, { links, retries, clock, random }))
  const schedulers = new Schedulers(
    {
      indexes: stores.scheduleIndexes,
      messages: stores.scheduledMessages,
      reader: needs.reader,
      intactRuns: (range) => intactRuns(stores, range),
      async readPeerIndex(broker, call) {
        if (broker === brokerId) return {}
        const link = needs.peers.link(broker)
        if (link === undefined)
          throw new BrokerError('BROKER_UNREACHABLE', `the address of broker ${broker} is not known`)
        return callRpc(link, RPC.SCHEDULE_INDEX_READ, call, { timeoutMs: INDEX_READ_TIMEOUT_MS })
      },
      client,
      metadata: () => source.state,
      waitingMax: config.scheduledMessagesMax,
      restoredAt: needs.restoredAt,
      clock,
      logger,
    },
    needs.replicas,
  )
  // Closing the connections ends the rounds that are being sent.
  const close = async (): Promise<void> => {
    await Promise.all([schedulers.close(), links.close()])
  }
  return { schedulers, client, close }
}
