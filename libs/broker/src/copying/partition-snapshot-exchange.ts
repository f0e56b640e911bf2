import type { Random } from '@sluice/foundation'
import { type RaftHost, SnapshotExchange, type SnapshotSource, type SnapshotStore } from '@sluice/raft'
import type { Logger } from 'pino'
import type { BrokerPeers } from '../broker-peers.js'

export interface ExchangeParts {
  readonly snapshots: SnapshotStore
  readonly peers: BrokerPeers
  /** A function, because the host is created after the exchange. */
  readonly host: () => RaftHost
  /** The callee must close `source`. */
  readonly arrived: (groupId: number, from: number, source: SnapshotSource) => void
  readonly random: Random
  readonly logger: Logger
  readonly onFatal: (error: Error) => void
}

/** Transfers snapshots over the peer connections, at a lower priority than all other traffic. */
export function snapshotExchange({
  snapshots,
  peers,
  host,
  arrived,
  random,
  logger,
  onFatal,
}: ExchangeParts): SnapshotExchange {
  return new SnapshotExchange({
    store: snapshots,
    random,
    send: (peer, frame) => peers.sendSnapshotFrame(peer, frame),
    uuidOf: (group) => host().group(group)?.log.uuid,
    onReceived: (group, from, term, { index }, source) => {
      logger.info({ groupId: group, from, term, index }, 'received a snapshot of a partition')
      // The snapshot is installed into the database, so its file is deleted as soon as `source` is closed.
      snapshots
        .removeGroup(group)
        .catch((err: unknown) => logger.warn({ err, groupId: group }, 'could not delete a received snapshot'))
      arrived(group, from, source)
    },
    onSent: (group, peer) => {
      logger.info({ groupId: group, peer }, 'sent a snapshot of a partition')
      host().snapshotEnded(group, peer, { isRestoring: true })
    },
    onFailed: (group, peer, err) => {
      logger.warn({ err, groupId: group, peer }, 'could not send a snapshot; retrying')
      host().snapshotEnded(group, peer)
    },
    onReceiveFailed: (group, from, err) =>
      logger.warn({ err, groupId: group, from }, 'could not receive a snapshot'),
    onFatal,
  })
}
