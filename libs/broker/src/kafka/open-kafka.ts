import { AccessControl } from '@sluice/access'
import type { RaftHost } from '@sluice/raft'
import type { BrokerPeers } from '../broker-peers.js'
import type { LevelHold } from '../joining/level-hold.js'
import type { MemberParts } from '../member-parts.js'
import type { FirstRefresh } from '../metadata/first-refresh.js'
import { aclHandler } from './apis/acls.js'
import { clusterHandlers } from './apis/cluster.js'
import { configHandlers } from './apis/configs.js'
import { fetchHandler } from './apis/fetch.js'
import { offsetHandlers } from './apis/offsets.js'
import { produceHandler } from './apis/produce.js'
import { producersHandler } from './apis/producers.js'
import { replicaHandlers } from './apis/replicas.js'
import { topicHandlers } from './apis/topics.js'
import { type Forwarding, openForwarding } from './forwarding/open-forwarding.js'
import { openGroups } from './groups/open-groups.js'
import { KafkaLeaders } from './kafka-leaders.js'
import type { KafkaParts } from './kafka-parts.js'
import { KafkaServer } from './kafka-server.js'
import { KafkaTopics } from './kafka-topics.js'
import { RequestRouter } from './request-router.js'

interface Needs
  extends
    Pick<MemberParts, 'brokerId' | 'config' | 'stores' | 'clock' | 'random' | 'logger'>,
    Pick<KafkaParts, 'source' | 'isLagging' | 'replicas' | 'reader' | 'client'> {
  readonly peers: BrokerPeers
  readonly host: Pick<RaftHost, 'hears'>
  readonly firstRefresh: Pick<FirstRefresh, 'isDone'>
  readonly hold: Pick<LevelHold, 'reason'>
}

export interface Kafka {
  readonly server: KafkaServer
  readonly groups: ReturnType<typeof openGroups>
  readonly forwarding: Forwarding
}

/** The caller opens the server, and closes it, the groups and the forwarder. */
export function openKafka(needs: Needs): Kafka {
  const { config, source, clock } = needs
  const logger = needs.logger.child({ part: 'kafka' })
  const parts: KafkaParts = {
    ...needs,
    config: config.kafka,
    topics: new KafkaTopics(needs),
    leaders: new KafkaLeaders(needs),
    logger,
  }
  const control = new AccessControl({ settings: config.keys, metadata: source, clock, logger })
  const forwarding = openForwarding(parts)
  const groups = openGroups(parts, forwarding.holds)
  const handlers = [
    produceHandler(parts, forwarding),
    fetchHandler(parts, (tenant) => server.unsentBytesFor(tenant)),
    ...offsetHandlers(parts),
    ...clusterHandlers(parts),
    ...topicHandlers(parts),
    ...configHandlers(parts),
    ...replicaHandlers(parts, config),
    producersHandler(parts),
    aclHandler(parts, control),
    ...groups.handlers,
  ]
  const obstacle = (): string | undefined => {
    if (!needs.firstRefresh.isDone) return 'it has not loaded the cluster metadata yet'
    return needs.hold.reason
  }
  const server: KafkaServer = new KafkaServer({
    config,
    control,
    router: new RequestRouter(handlers, clock),
    holds: forwarding.holds,
    obstacle,
    isCutOff: () => parts.leaders.isCutOff,
    clock,
    logger,
  })
  return { server, groups, forwarding }
}
