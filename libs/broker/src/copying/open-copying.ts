import { BrokerError } from '@sluice/domain'
import { RateSpacer } from '@sluice/foundation'
import type { RaftGroupId } from '@sluice/raft'
import type { MemberParts } from '../member-parts.js'
import { keepReplaced } from '../repair/keep-replaced.js'
import { Vouching } from '../repair/vouching.js'
import { openRepair, type Repair, type RepairNeeds } from './open-repair.js'
import { DatabaseCopies } from './database-copies.js'
import { DatabaseRecovery } from './database-recovery.js'
import { DatabaseSnapshots } from './database-snapshots.js'
import { LogRecovery } from './log-recovery.js'
import { PartitionCatchUp } from './partition-catch-up.js'
import { RangeCalls } from './range-calls.js'

type Needs = RepairNeeds & Pick<MemberParts, 'config' | 'lostLog'>

export interface Copying extends Repair {
  readonly snapshots: DatabaseSnapshots
  readonly copies: DatabaseCopies
  readonly ranges: RangeCalls
  readonly catchUp: PartitionCatchUp
  readonly recovery: DatabaseRecovery
  readonly vouching: Vouching
  readonly logRecovery: LogRecovery
}

export function openCopying(needs: Needs): Copying {
  const { brokerId, config, stores, wal, lostLog, clock, logger } = needs
  const { peers, partitions } = needs
  const ranges = new RangeCalls(
    stores,
    (id) => peers.link(id),
    (range) => keepReplaced(needs, { kind: 'messages', ...range }),
  )
  const catchUp = new PartitionCatchUp({
    stores,
    ranges,
    // All partitions share the limit, so that client traffic has priority.
    rate: new RateSpacer(config.copyBytesPerSecond, clock),
    logger: logger.child({ part: 'catch-up' }),
  })
  const snapshots = new DatabaseSnapshots(stores)
  const repairing = openRepair(needs, ranges)
  const copies = new DatabaseCopies((groupId) => {
    const replica = partitions.replicas.get(groupId)
    if (replica === undefined)
      throw new BrokerError('NOT_LEADER', `this broker has no replica of Raft group ${groupId}`, {
        outcome: 'no',
      })
    if (repairing.repair.mayDiscard(groupId))
      throw new BrokerError('STORAGE_FAILED', `this broker's state of ${replica.info.name} is damaged`, {
        outcome: 'no',
      })
    return snapshots.open(replica.info, (index) => replica.group.configurationAt(index))
  })
  const recovery = new DatabaseRecovery({
    brokerId,
    linkTo: (id) => peers.link(id),
    snapshots,
    catchUp,
    logOf: (groupId) => wal.group(groupId as RaftGroupId),
    now: () => clock.now(),
    logger: logger.child({ part: 'recovery' }),
  })
  return {
    ...repairing,
    snapshots,
    copies,
    ranges,
    catchUp,
    recovery,
    vouching: new Vouching(
      stores,
      (groupId) => repairing.repair.mayDiscard(groupId) || recovery.concerns(groupId),
    ),
    logRecovery: new LogRecovery({ ...lostLog, logger }),
  }
}
