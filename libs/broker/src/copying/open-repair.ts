import { METADATA_GROUP } from '@sluice/domain'
import type { MetadataState } from '@sluice/metadata'
import type { RaftGroupId } from '@sluice/raft'
import type { BrokerPeers } from '../broker-peers.js'
import { openRemoteCopy } from './database-copies.js'
import { checkOutcomesReadable } from './outcome-catch-up.js'
import { PartCopies } from './part-copies.js'
import { SharedLosses } from './shared-losses.js'
import { readSnapshotState } from './partition-snapshot.js'
import type { RangeCalls } from './range-calls.js'
import type { MemberParts } from '../member-parts.js'
import type { Partitions } from '../replica/open-partitions.js'
import { DamageRepair } from '../repair/damage-repair.js'
import { keepReplaced } from '../repair/keep-replaced.js'
import { OtherReplicas } from '../repair/other-replicas.js'
import { type RepairingReads, repairingReads } from '../repair/repairing-reads.js'
import { StateRepair } from '../repair/state-repair.js'

export interface RepairNeeds extends Pick<
  MemberParts,
  'brokerId' | 'stores' | 'wal' | 'diskStats' | 'clock' | 'signal' | 'logger'
> {
  readonly peers: BrokerPeers
  readonly partitions: Pick<Partitions, 'replicas'>
  readonly metadata: {
    readonly source: { readonly state: MetadataState }
    readonly flusher: { rewrite(): Promise<void> }
  }
}

export interface Repair {
  readonly repair: DamageRepair
  readonly others: OtherReplicas
  readonly states: StateRepair
  readonly partCopies: PartCopies
  readonly losses: SharedLosses
  readonly reads: RepairingReads
}

export function openRepair(needs: RepairNeeds, ranges: RangeCalls): Repair {
  const { brokerId, stores, wal, peers, metadata, clock, signal } = needs
  const others = new OtherReplicas({
    brokerId,
    ranges,
    metadata: () => metadata.source.state,
    async hasState(broker, groupId, mayLag) {
      const link = peers.link(broker)
      if (link === undefined) return false
      const source = await openRemoteCopy(link, groupId, signal)
      if (!mayLag && source.meta.index < (wal.group(groupId as RaftGroupId)?.compactedIndex ?? 0))
        return false
      const state = await readSnapshotState(source)
      await checkOutcomesReadable(ranges.outcomes, { broker, groupId, state, signal })
      return true
    },
  })
  const groupIds = (): readonly number[] =>
    [...wal.groups()].filter((id) => id !== (METADATA_GROUP as number))
  const common = {
    brokerId,
    stores,
    replicas: needs.partitions.replicas,
    metadata: () => metadata.source.state,
    linkTo: (id: number) => peers.link(id),
    logOf: (groupId: number) => wal.group(groupId as RaftGroupId),
    signal,
    logger: needs.logger.child({ part: 'repair' }),
  }
  const partCopies = new PartCopies(common)
  const keepDamaged = (groupId: number): Promise<void> => keepReplaced(needs, { kind: 'damaged', groupId })
  const states = new StateRepair({
    ...common,
    groupIds,
    keepDamaged,
    complete: (...of) => partCopies.complete(...of),
  })
  const repair = new DamageRepair({
    stores,
    others,
    keepDamaged,
    local: states,
    groupIds,
    onSkipped: (groupId, skipped) => needs.partitions.replicas.get(groupId)?.committed.lost.add(skipped),
    rewriteMetadata: () => metadata.flusher.rewrite(),
    hasAllAuditEvents() {
      const events = metadata.source.state.auditEvents()
      return events.at(-1)?.id === events.length
    },
    clock,
    logger: common.logger,
  })
  return {
    repair,
    others,
    states,
    partCopies,
    losses: new SharedLosses({ ...common, repair, states, partCopies, clock }),
    reads: repairingReads({ stores, repair, others, replicas: needs.partitions.replicas }),
  }
}
